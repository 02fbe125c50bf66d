"""`python -m leasehold MODULE:WORKER` runs a worker."""

from ._cli import main

if __name__ == "__main__":
    main()
