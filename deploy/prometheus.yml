# Scrapes each node of kubernetes.yaml. Replace `default` with your Kubernetes namespace, and put two files beside this one:
#
#   cp docs/monitoring/alerts.yml .
#   kubectl exec deploy/leasehold -- leasehold api-key create prometheus --role viewer > leasehold-token

global:
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: leasehold
    scrape_interval: 15s
    authorization: {credentials_file: leasehold-token}
    dns_sd_configs:
      - names: [leasehold-nodes.default.svc.cluster.local]
        type: A
        port: 7420
