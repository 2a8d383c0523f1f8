/** The rows of ACL objects and logins. */
import { AUTH_METHOD, BINDING_RULE, JWT_PARTS, signedJwt } from '../../cost/jwt.ts'
import { rulesOf } from '../data.ts'
import { type Change, consul, del, get, own, post, put, read, row } from '../row.ts'

/** For each kind: a stored object, a valid body for it, and a new object with the `{name}` of its ID. */
const KINDS = {
  policy: {
    list: 'policies',
    id: '{policyId}',
    stored: { Name: '{policy}', Rules: rulesOf('{policy}') },
    created: { Name: '{fresh}', Rules: rulesOf('{fresh}') },
    newId: '{ID}',
  },
  role: {
    list: 'roles',
    id: '{roleId}',
    stored: { Name: '{role}', Policies: [{ Name: '{policy}' }] },
    created: { Name: '{fresh}', Policies: [{ Name: '{policy}' }] },
    newId: '{ID}',
  },
  token: {
    list: 'tokens',
    id: '{accessor}',
    stored: { Policies: [{ Name: '{policy}' }] },
    created: { Policies: [{ Name: '{policy}' }] },
    newId: '{AccessorID}',
  },
  'auth-method': {
    list: 'auth-methods',
    id: AUTH_METHOD.Name,
    stored: AUTH_METHOD,
    created: { ...AUTH_METHOD, Name: '{fresh}' },
    newId: '{fresh}',
  },
  'binding-rule': {
    list: 'binding-rules',
    id: '{bindingRule}',
    stored: BINDING_RULE,
    created: BINDING_RULE,
    newId: '{ID}',
  },
}
type Kind = keyof typeof KINDS

const create = (kind: Kind) => put(`/v1/acl/${kind}`, KINDS[kind].created)
const remove = (kind: Kind) => del(`/v1/acl/${kind}/${KINDS[kind].newId}`)
const update = (kind: Kind) =>
  put(`/v1/acl/${kind}/${KINDS[kind].id}`, { ...KINDS[kind].stored, Description: '{fresh}' })
const change = (kind: Kind): Change => ({ write: update(kind), shows: '{fresh}' })

/** The flag that names an object, and the flags that create one. */
const FLAGS: Record<Kind, [id: string, create: string]> = {
  policy: ['-id', '-name={fresh} -rules=@rules.hcl'],
  role: ['-id', '-name={fresh} -policy-name={policy}'],
  token: ['-accessor-id', '-policy-name={policy}'],
  'auth-method': ['-name', '-name={fresh} -type=jwt -config=@config.json'],
  'binding-rule': ['-id', `-method=${AUTH_METHOD.Name} -bind-type=service -bind-name=web`],
}
const FILES = { 'rules.hcl': rulesOf('{fresh}'), 'config.json': AUTH_METHOD.Config }

function rowsOf(kind: Kind) {
  const { list, id, newId } = KINDS[kind]
  const [idFlag, createFlags] = FLAGS[kind]
  return [
    read(`/v1/acl/${list}`, id, change(kind)),
    read(`/v1/acl/${kind}/${id}`, id, change(kind)),
    row(create(kind), '"CreateIndex"', { after: [remove(kind)] }),
    row(update(kind), '{fresh}'),
    row(remove(kind), 'true', { before: [create(kind)] }),
    row(consul(`acl ${kind} list`), id),
    row(consul(`acl ${kind} read ${idFlag}=${id}`), id),
    row(consul(`acl ${kind} create -format=json ${createFlags}`, FILES), '"CreateIndex"', { after: [remove(kind)] }),
    row(consul(`acl ${kind} update ${idFlag}=${id} -description={fresh}`), '{fresh}'),
    row(consul(`acl ${kind} delete ${idFlag}=${newId}`), 'deleted', { before: [create(kind)] }),
  ]
}

const JWT = signedJwt(JWT_PARTS)
/** The stored auth method has the key of an earlier run. */
const setup = [update('auth-method')]
const login = post('/v1/acl/login', { AuthMethod: AUTH_METHOD.Name, BearerToken: JWT })
const logout = post('/v1/acl/logout', undefined, { token: '{SecretID}' })
const withNewToken = { before: [create('token')], after: [remove('token')] }

export const ACL_ROWS = [
  ...(Object.keys(KINDS) as Kind[]).flatMap(rowsOf),
  read('/v1/acl/policy/name/{policy}', '{policyId}', change('policy')),
  read('/v1/acl/role/name/{role}', '{roleId}', change('role')),
  read('/v1/acl/token/self', '{token}'),
  read('/v1/acl/token/{accessor}?expanded=true', '"ExpandedPolicies"', change('token')),
  read('/v1/acl/tokens?policy={policyId}', '{policyId}'),
  read('/v1/acl/replication', '"Enabled"'),
  row(put('/v1/acl/token/{accessor}/clone', {}), '"SecretID"', { after: [remove('token')] }),
  row(get('/v1/kv/{policy}', { token: '{SecretID}', status: 403 }), 'Permission denied', {
    note: 'denied to a new token',
    ...withNewToken,
  }),
  row(post('/v1/internal/acl/authorize', [{ Resource: 'key', Segment: '{key}', Access: 'read' }]), '"Allow":true'),
  row(login, '"SecretID"', { setup, after: [logout] }),
  row(logout, '', { setup, before: [login] }),

  row(consul('acl token clone -format=json -accessor-id={accessor}'), '"SecretID"', { after: [remove('token')] }),
  row(consul('acl set-agent-token replication {token}'), 'successfully'),
  row(consul(`login -method=${AUTH_METHOD.Name} -bearer-token-file=jwt -token-sink-file=token`, { jwt: JWT }), '', {
    setup,
  }),
  row(consul('logout -token={SecretID}'), '', { setup, before: [login] }),

  own(
    read('/v1/acl/explain?resource=key&access=read&name={key}', 'application'),
    read('/v1/acl/denials', '"'),
    read('/v1/acl/tokens/not-seen?for=1h', '{', undefined, { scans: true }),
    read('/v1/acl/templated-policies', 'builtin/service'),
    read('/v1/acl/templated-policy/name/builtin/service', 'builtin/service'),
    row(post('/v1/acl/templated-policy/preview/builtin/service', { Name: '{service}' }), '{service}'),
    row(put('/v1/acl/token/rotate/{AccessorID}?grace=1h'), '"SecretID"', withNewToken),
    read('/v1/internal/ui/oidc-auth-methods', '['),
    row(consul('acl explain key:read {key}'), 'application'),
    row(consul('acl denials'), ''),
    row(consul('acl templated-policy list'), 'builtin/service'),
    row(consul('acl templated-policy read -name=builtin/service'), 'builtin/service'),
    row(consul('acl templated-policy preview -name=builtin/service -var=name:{service}'), '{service}'),
    row(consul('acl token rotate -accessor-id={AccessorID} -grace=1h'), 'SecretID', withNewToken),
    // What it creates stays, and would be in Proconsul's lists alone.
    row(consul('acl team create {fresh}'), '{fresh}', { last: true }),
  ),
].flat()
