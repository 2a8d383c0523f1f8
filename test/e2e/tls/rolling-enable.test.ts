/** A running datacenter is brought to TLS and back, server by server, and nobody who writes notices. */
import { test } from 'node:test'
import { switchOver } from '../../support/tls-switch.ts'

test('servers are switched to TLS and back under writes', { timeout: 200_000 }, () =>
  switchOver(['ours', 'ours', 'ours'], '127.86.30'),
)
