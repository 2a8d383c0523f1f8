/** A running datacenter is switched to TLS and back, one server at a time, without failing any write. */
import { test } from 'node:test'
import { switchOver } from '../../support/tls-switch.ts'

test('servers are switched to TLS and back under writes', { timeout: 200_000 }, () =>
  switchOver(['ours', 'ours', 'ours'], '127.86.30'),
)
