# Lets `write` steps store ACL tokens, without making any request need one.
acl {
  enabled  = true
  enforced = false
}
