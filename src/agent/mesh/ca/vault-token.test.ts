/** The token after a step of the wall clock. test/interop has the tests with a real Vault. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { manualClock } from '../../../host/clock.testing.ts'
import type { VaultSettings } from './vault-settings.ts'
import { openToken, type VaultTokenDeps } from './vault-token.ts'

const TTL_SECONDS = 3600

test('a token is renewed in time although the machine was frozen for most of its TTL', async () => {
  const { clocks, advance, step } = manualClock()
  let expiresAt = TTL_SECONDS * 1000
  async function send({ path }: { path: string }): Promise<string> {
    assert.ok(clocks.date() < expiresAt, 'the token has expired')
    if (path === 'auth/token/renew-self') expiresAt = clocks.date() + TTL_SECONDS * 1000
    const ttl = Math.floor((expiresAt - clocks.date()) / 1000)
    return JSON.stringify({ data: { ttl, creation_ttl: TTL_SECONDS, renewable: true }, auth: { lease_duration: ttl } })
  }
  const deps = { host: clocks, send, logins: {}, log: silentLog } as unknown as VaultTokenDeps
  const token = await openToken(deps, { token: 'secret' } as VaultSettings)
  await step(0.9 * TTL_SECONDS * 1000)
  await advance(TTL_SECONDS * 1000)
  token.stop()
  assert.ok(expiresAt > clocks.date())
})
