/** Churn of keys, sessions, events and access control. */
import { newKey, type SigningKey, sign } from '../identity-providers.ts'
import type { Churn } from './cycle.ts'

interface Created {
  ID: string
}

interface Token {
  AccessorID: string
  SecretID: string
}

export const keys: Churn = async (cycle) => {
  const tree = cycle.name('tree')
  const Value = btoa(cycle.text(20, 2000))
  const sets = Array.from({ length: 100 }, (_, n) => ({ KV: { Verb: 'set', Key: `${tree}/${n}`, Value } }))
  await cycle.call('PUT /v1/txn', sets)
  await cycle.call(`PUT /v1/kv/${tree}/large`, cycle.text(2000, 400_000))
  await cycle.call(`PUT /v1/kv/${tree}/0`, cycle.text(100, 20_000))
  await cycle.read(`/v1/kv/${tree}/0`)
  await cycle.read(`/v1/kv/${tree}/?keys`)
  await cycle.call(`DELETE /v1/kv/${tree}/1`)
  await cycle.call(`DELETE /v1/kv/${tree}/?recurse`)
}

export const expiringKeys: Churn = async (cycle) => {
  const path = `/v1/kv/${cycle.name('expiring')}`
  await cycle.call(`PUT ${path}?expire-after=1s`, cycle.text(20, 5000))
  await cycle.untilGone(path)
}

/** Versions under a rule of their own, and under the lasting one (run.ts), where they expire. */
export const versions: Churn = async (cycle) => {
  const prefix = `${cycle.name('versions')}/`
  await cycle.call(`PUT /v1/kv-retention/${prefix}?versions=3`)
  for (const key of [`${prefix}key`, `retained/${cycle.name('key')}`]) {
    for (let n = 0; n < 4; n++) await cycle.call(`PUT /v1/kv/${key}`, cycle.text(20, 30_000) + n)
    await cycle.call(`GET /v1/kv/${key}?history`)
    await cycle.call(`DELETE /v1/kv/${key}`)
  }
  await cycle.call(`DELETE /v1/kv-retention/${prefix}`)
}

/** A session that is destroyed while it holds a lock, which starts a lock delay. */
export const sessions: Churn = async (cycle) => {
  const session = { Name: cycle.text(10, 500), TTL: '60s', LockDelay: '5s', Behavior: 'delete' }
  const { ID } = await cycle.call<Created>('PUT /v1/session/create', session)
  await cycle.call(`PUT /v1/kv/${cycle.name('lock')}?acquire=${ID}`, cycle.text(10, 1000))
  await cycle.call(`PUT /v1/session/renew/${ID}`)
  await cycle.read(`/v1/session/info/${ID}`)
  await cycle.call(`PUT /v1/session/destroy/${ID}`)
}

export const events: Churn = async (cycle) => {
  const name = cycle.name('event')
  await cycle.call(`PUT /v1/event/fire/${name}`, cycle.text(10, 200))
  await cycle.call(`GET /v1/event/list?name=${name}`)
}

export const tokens: Churn = async (cycle) => {
  const Name = cycle.name('acl')
  const rule = (n: number) => `key_prefix "${Name}/${n}" { policy = "write" }`
  const Rules = Array.from({ length: cycle.size(1, 100) }, (_, n) => rule(n)).join('\n')
  const policy = await cycle.call<Created>('PUT /v1/acl/policy', { Name, Rules })
  const role = await cycle.call<Created>('PUT /v1/acl/role', { Name, Policies: [{ ID: policy.ID }] })
  const { AccessorID, SecretID } = await cycle.call<Token>('PUT /v1/acl/token', {
    Description: cycle.text(10, 200),
    Roles: [{ ID: role.ID }],
    ServiceIdentities: [{ ServiceName: Name }],
    ExpirationTTL: '1h',
  })
  const { client } = cycle.cluster
  await cycle.call(`PUT /v1/kv/${Name}/0`, 'x', client, SecretID)
  // Any server may answer, and one that lags does not know the token yet.
  await cycle.until(`/v1/health/service/${Name}?cached`, Array.isArray, client, SecretID)
  await cycle.call(`DELETE /v1/kv/${Name}/0`, '', client, SecretID)
  // A token that never existed.
  await cycle.cluster.send(cycle.anyAgent(), `GET /v1/kv/${Name}/0`, '', cycle.uuid())
  for (const path of [`token/${AccessorID}`, `role/${role.ID}`, `policy/${policy.ID}`])
    await cycle.call(`DELETE /v1/acl/${path}`)
}

let issuerKey: SigningKey | undefined

/** Deleting the auth method deletes its binding rule and the token of the login. */
export const logins: Churn = async (cycle) => {
  if (!cycle.cluster.isReal) return
  issuerKey ??= newKey()
  const AuthMethod = cycle.name('method')
  const Config = { JWTValidationPubKeys: [issuerKey.pem], JWTSupportedAlgs: ['ES256'], ClaimMappings: { sub: 'name' } }
  await cycle.call('PUT /v1/acl/auth-method', { Name: AuthMethod, Type: 'jwt', Config })
  const Selector = `value.name == "${AuthMethod}"`
  await cycle.call('PUT /v1/acl/binding-rule', { AuthMethod, Selector, BindType: 'service', BindName: AuthMethod })
  const login = { AuthMethod, BearerToken: await sign(issuerKey, { sub: AuthMethod }), Meta: cycle.meta() }
  await cycle.call('POST /v1/acl/login', login, cycle.anyAgent(), '')
  await cycle.call(`DELETE /v1/acl/auth-method/${AuthMethod}`)
}
