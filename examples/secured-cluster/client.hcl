# Plain HTTP stays on, so that a browser opens the UI without trusting the CA. It needs a token like HTTPS.
ui_config {
  enabled = true
}

# The whole cluster stops at once, so there is nobody to announce a leave to.
leave_on_terminate      = false
skip_leave_on_interrupt = true
