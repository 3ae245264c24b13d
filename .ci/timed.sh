#!/bin/sh
# A runner for cargo that makes a test executable print each test's time. The option is unstable, and setting the variable
# for cargo itself would compile everything again.
case $1 in */rustdoctest*) exec "$@" ;; esac
RUSTC_BOOTSTRAP=1 exec "$@" -Z unstable-options --report-time
