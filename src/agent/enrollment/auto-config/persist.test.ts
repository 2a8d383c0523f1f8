import assert from 'node:assert/strict'
import { test } from 'node:test'
import { settingsOf } from './persist.ts'

test('a server cannot make a client agent run a command or call a cloud API', () => {
  const RetryJoinLAN = ['exec=/bin/false', '10.0.0.1:8301', 'provider=k8s kubeconfig=/tmp/other']
  const received = { Gossip: { RetryJoinLAN, Encryption: null } } as Parameters<typeof settingsOf>[0]
  assert.deepEqual(settingsOf(received).retry_join, ['10.0.0.1:8301'])
})
