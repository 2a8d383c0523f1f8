import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TABLE } from '../main/table.ts'
import { SECRET_FLAGS, withoutSecrets } from './secret-arguments.ts'

test('secrets are hidden in every spelling, and other words stay', () => {
  for (const line of [
    'lock -token=S --token S -token-file=/t jobs/a tool -n 3',
    'agent -encrypt S -hcl=S -retry-join=10.0.0.1 -config-dir /etc/consul.d',
    'keyring -install=S',
    'acl auth-method create -config S',
    'acl set-agent-token S',
    'monitor -http-addr=https://user:S@host',
    'export -config dir',
  ]) {
    assert.equal(withoutSecrets(line.split(' ')).join(' '), line.replaceAll('S', 'hidden'))
  }
  assert.deepEqual(withoutSecrets(['agent', '-retry-join', 'provider=aws secret_access_key=S']).at(-1), 'hidden')
})

test('every flag that is named like a secret is hidden, or known to be none', async () => {
  const HARMLESS = /-(file|id|name|prefix|format|locality|ttl)$|^(key|(client|ca|lock|aws-s3-kms)-key|kv-secrets)$/
  for (const [name, entry] of Object.entries(TABLE)) {
    for (const flag of (await entry.module()).commands[name]!.flags) {
      if (flag.kind === 'bool' || !/token|secret|key|jwt|password/.test(flag.name)) continue
      assert.ok(SECRET_FLAGS.has(flag.name) || HARMLESS.test(flag.name), `${name} -${flag.name}`)
    }
  }
})
