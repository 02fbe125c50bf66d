// The checks run without the peers, so their exports have no types.

declare module "@dbos-inc/dbos-sdk";
declare module "@restatedev/restate-sdk";
declare module "@temporalio/client";
declare module "@temporalio/worker";
declare module "@temporalio/workflow";
declare module "bullmq";
declare module "graphile-worker";
declare module "pg-boss";
