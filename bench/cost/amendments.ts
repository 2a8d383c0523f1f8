/**
 * Completes the operations whose declarations do not suffice for an accepted request: they refer to a seeded row, or
 * have fields inside a free-form map or a JWT. None of those fields is an address.
 */
import type { Shape } from '../../src/wire/schema.ts'
import type { SeededIds } from './data.ts'
import { AUTH_METHOD, BINDING_RULE, JWT_PARTS, signedJwt } from './jwt.ts'
import { listOf, type Operation, structOf, TEXT } from './operation.ts'
import { type Fields, isFields, type Path, valueAt, withValueAt } from './value.ts'

type Amendment = (operation: Operation) => Operation

const UNTYPED: Shape = { kind: 'untyped' }
const TEXTS = listOf(TEXT)
const TEXT_MAP: Shape = { kind: 'map', of: TEXT, nullable: true }

const METHOD_CONFIG = {
  JWTValidationPubKeys: TEXTS,
  JWTSupportedAlgs: TEXTS,
  BoundAudiences: TEXTS,
  BoundIssuer: TEXT,
  ClaimMappings: TEXT_MAP,
  ListClaimMappings: TEXT_MAP,
}
const CA_CONFIG = { PrivateKey: TEXT, RootCert: TEXT, PrivateKeyType: TEXT, LeafCertTTL: TEXT, PrivateKeyBits: UNTYPED }
const JWT_FIELDS = {
  header: structOf({ alg: TEXT, kid: TEXT, crit: TEXTS, k: UNTYPED }),
  claims: structOf({ sub: TEXT, aud: TEXTS, groups: TEXTS, k: UNTYPED }),
}
const BUILT_IN_CA = { Provider: 'consul', Config: { LeafCertTTL: '48h' } }

/**
 * @param parts replace those of each example
 * @param at a place whose `fields` are not declared
 */
function amend(parts: Fields, at: Path = [], fields: Record<string, Shape> = {}): Amendment {
  return (operation) => ({
    ...operation,
    examples: operation.examples.map((example) => ({ ...(example as Fields), ...parts })),
    morePlaces: Object.entries(fields).map(([name, shape]) => [[...at, name], shape]),
  })
}

/** A second example has the parts of the JWT at `at`, which are signed after they have grown. */
function login(parts: Fields, at: Path): Amendment {
  return (declared) => {
    const operation = amend(parts, at, JWT_FIELDS)(declared)
    return {
      ...operation,
      writes: true,
      examples: [signedJwt(JWT_PARTS), JWT_PARTS].map((jwt) => withValueAt(operation.examples[0], at, jwt)),
      encode(request, token) {
        const jwt = valueAt(request, at)
        return operation.encode(isFields(jwt) ? withValueAt(request, at, signedJwt(jwt)) : request, token)
      },
    }
  }
}

export function withAmendments(operations: readonly Operation[], { bindingRule }: SeededIds): Operation[] {
  const AuthMethod = AUTH_METHOD.Name
  const method = amend({ body: AUTH_METHOD }, ['body', 'Config'], METHOD_CONFIG)
  const amendments: Record<string, Amendment> = {
    'POST /v1/acl/login': login({ body: { AuthMethod } }, ['body', 'BearerToken']),
    'rpc ACL.Login': login({ Auth: { AuthMethod } }, ['Auth', 'BearerToken']),
    'grpc Login': login({ message: { 1: AuthMethod } }, ['message', '2']),
    'PUT /v1/acl/auth-method': method,
    'PUT /v1/acl/auth-method/': method,
    'rpc ACL.AuthMethodSet': amend({ AuthMethod: AUTH_METHOD }, ['AuthMethod', 'Config'], METHOD_CONFIG),
    'PUT /v1/acl/binding-rule': amend({ body: BINDING_RULE }),
    'PUT /v1/acl/binding-rule/': amend({ path: bindingRule, body: BINDING_RULE }),
    'GET /v1/acl/binding-rule/': amend({ path: bindingRule }),
    'DELETE /v1/acl/binding-rule/': amend({ path: bindingRule }),
    'rpc ACL.BindingRuleSet': amend({ BindingRule: { ...BINDING_RULE, ID: bindingRule } }),
    'rpc ACL.BindingRuleDelete': amend({ BindingRuleID: bindingRule }),
    'PUT /v1/connect/intentions/': amend({ body: { SourceName: 'db', DestinationName: 'web3', Action: 'deny' } }),
    'PUT /v1/internal/service-virtual-ip': amend({ body: { Service: 'web', ManualVIPs: ['127.0.0.7'] } }),
    'PUT /v1/connect/ca/configuration': amend({ body: BUILT_IN_CA }, ['body', 'Config'], CA_CONFIG),
    'rpc ConnectCA.ConfigurationSet': amend({ Config: BUILT_IN_CA }, ['Config', 'Config'], CA_CONFIG),
  }
  return operations.map((operation) => amendments[operation.id]?.(operation) ?? operation)
}
