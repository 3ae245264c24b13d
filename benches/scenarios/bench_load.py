"""Measures one load of `raft-namesrv bench` for scripts/bench.sh, and prints its report.

bench_load.py FLAGS BIN ADDRESSES PIDS SECONDS WARMUP_SECONDS
"""

import json
import sys

from bench_common import servers_of

if __name__ == "__main__":
    print(json.dumps(servers_of(sys.argv[2:]).measure(sys.argv[1])))
