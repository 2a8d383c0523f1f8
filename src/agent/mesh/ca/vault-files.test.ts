/** Which Vault logins may use the server's own credentials. test/interop/vault has the rules for directories. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeLog } from '../../../base/logging/log.ts'
import { load } from '../../config/build.testing.ts'
import { type FilePolicy, restrictedFiles } from './vault-files.ts'
import { type VaultSettings, vaultSettings } from './vault-settings.ts'

const KEYS = { access_key: 'id', secret_key: 'secret' }
const REFUSED = /may not use this server's AWS credentials/

const log = makeLog(
  'vault',
  () => {},
  () => 'error',
)
const aws = (Params: object, Address = 'https://vault.test') =>
  vaultSettings({
    Config: { Address, RootPKIPath: 'a', IntermediatePKIPath: 'b', AuthMethod: { Type: 'aws', Params } },
  })
const check = (settings: VaultSettings, policy: Partial<FilePolicy> = {}) =>
  restrictedFiles(settings, { allowedDirs: [], ...policy }, log)

test("without credential directories, an update cannot use the server's AWS identity", async () => {
  for (const params of [{}, { profile: 'admin' }, { role_arn: 'arn' }, { ...KEYS, type: 'ec2', nonce: 'n' }]) {
    await assert.rejects(check(aws(params)), REFUSED)
    await check(aws(params), { allowedDirs: ['/run/secrets'] })
  }
  for (const params of [KEYS, { pkcs7: 'prepared' }]) await check(aws(params))
})

test('the local and the stored configuration keep it, for their own Vault only', async () => {
  for (const source of ['local', 'stored']) {
    await check(aws({ role: 'new' }), { [source]: aws({}) })
    await assert.rejects(check(aws({}, 'https://other.test'), { [source]: aws({}) }), REFUSED)
    await assert.rejects(check(aws({}), { [source]: aws(KEYS) }), REFUSED)
  }
})

test("by default, a pod's token and the server's AWS identity go only to the Vault that is configured", async () => {
  const allowedDirs = load({ args: ['-dev'] }).config.connect.vaultCredentialDirs
  const AuthMethod = { Type: 'kubernetes', Params: { role: 'r' } }
  const pod = (Address: string) => vaultSettings({ Config: { Address, IntermediatePKIPath: 'b', AuthMethod } })
  for (const source of ['local', 'stored']) {
    const policy = { allowedDirs, [source]: pod('https://vault.test') }
    await check(pod('https://vault.test'), policy)
    await assert.rejects(check(pod('https://other.test'), policy), /outside the directories/)
  }
  await assert.rejects(check(aws({}), { allowedDirs }), REFUSED)
})
