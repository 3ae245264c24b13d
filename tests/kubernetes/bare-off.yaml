settings:
  aclMode: off
