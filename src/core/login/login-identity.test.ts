/** The text that names whoever has logged in. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LOGIN_IDENTITY_CHARS_MAX } from '../../base/limits/table.ts'
import { hasControls } from '../../base/text/controls.ts'
import type { AclAuthMethod } from '../../model/acl/acl.ts'
import type { AwsIamConfig } from './aws-config.ts'
import type { TokenConfig } from './config.ts'
import { identityOfAccount, identityOfClaims, identityOfEntity } from './identity.ts'
import { loginIdentity } from './login-identity.ts'

const method = (TokenNameFormat = '', Name = 'm') => ({ Name, Type: 'jwt', TokenNameFormat }) as AclAuthMethod
const config = { ClaimMappings: { a: 'email', b: 'display' } as object } as TokenConfig
const claims = (values: Record<string, string>, sub?: unknown) => identityOfClaims(config, { values, lists: {} }, sub)

test('each type of method names its caller', () => {
  const entity = { name: 'deploy', id: 'AROA1', account: '12', path: '', tags: new Map() }
  const identities = [
    claims({ email: 'ada@example.com', display: 'Ada L.' }, '4711'),
    claims({ email: 'ada@example.com' }, 'ada@example.com'),
    claims({}, '4711'),
    claims({}, { not: 'text' }),
    identityOfAccount({ namespace: 'shop', name: 'web', uid: 'u' }),
    identityOfEntity({ IAMEntityTags: [] as string[] } as AwsIamConfig, entity),
  ]
  assert.deepEqual(
    identities.map((each) => loginIdentity(method(), each)),
    [
      'm: display="Ada L." email=ada@example.com sub=4711',
      'm: email=ada@example.com',
      'm: sub=4711',
      'm',
      'm: name=web namespace=shop uid=u',
      'm: account_id=12 entity_id=AROA1 entity_name=deploy',
    ],
  )
})

test('TokenNameFormat counts only if it says something about the caller', () => {
  const formats = ['\x24{value.email}', 'ci-\x24{auth_method_name}', 'user-\x24{value.display}']
  assert.deepEqual(
    formats.map((format) => loginIdentity(method(format), claims({ email: 'a@b' }))),
    ['m: a@b', 'm: email=a@b', 'm: email=a@b'],
  )
})

test('a claim that users choose can neither imitate nor push out another', () => {
  const named = (display: string, name?: string) =>
    loginIdentity(method('', name), claims({ email: 'eve@b', display }, '7'))
  assert.equal(named('x" email=ada@b'), 'm: display="x\\" email=ada@b" email=eve@b sub=7')
  for (const filler of ['x', '"', '\n', '\u202e', '😀']) {
    for (const text of [named(filler.repeat(50_000)), named(filler.repeat(200), 'm'.repeat(128))]) {
      assert.match(text, /^m+: display=".+…" email=eve@b sub=7$/)
      assert.ok(text.length <= LOGIN_IDENTITY_CHARS_MAX && text.isWellFormed() && !hasControls(text), text)
    }
  }
})
