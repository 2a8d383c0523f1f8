/**
 * Evaluates binding rules. A rule whose selector matches the identity grants a service identity, a node identity or a
 * role, whose name may interpolate the identity's attributes with `${…}`. Source: Consul's agent/consul/auth/binder.go.
 */
import { quoteGo } from '../../base/go-quote.ts'
import type { AclBindingRule, AclLink, AclNodeIdentity, AclServiceIdentity } from '../../model/acl.ts'
import { ConsulError } from '../../model/errors.ts'
import { IDENTITY_NAME, ROLE_NAME } from '../acl/names.ts'
import { filterValidationError, makeFilter } from '../filter/filter.ts'
import type { Identity } from './identity.ts'
import { interpolate, TemplateError } from './template.ts'

const NAMES = { service: IDENTITY_NAME, node: IDENTITY_NAME, role: ROLE_NAME } as const

export type BindType = keyof typeof NAMES

function isBindType(text: string): text is BindType {
  return Object.hasOwn(NAMES, text)
}

/**
 * Validates a binding rule and returns the error message, if any.
 * @param blank an identity of the rule's auth method with empty attributes
 */
export function bindingRuleError(
  { Selector, BindType, BindName }: AclBindingRule,
  blank: Identity,
): string | undefined {
  const selectorError = filterValidationError(Selector, blank.selectable)
  if (selectorError !== undefined) return `invalid Binding Rule: Selector is invalid: ${selectorError}`
  const invalid = (reason: string) => `Invalid Binding Rule: ${reason}`
  if (BindType === '') return invalid('no BindType is set')
  if (BindName === '') return invalid('no BindName is set')
  if (!isBindType(BindType)) return invalid(`unknown BindType ${quoteGo(BindType)}`)
  const names = Object.fromEntries(Object.keys(blank.names).map((name) => [name, 'fake']))
  try {
    return NAMES[BindType].test(interpolate(BindName, names)) ? undefined : invalid('invalid BindName')
  } catch (error) {
    if (error instanceof TemplateError) return invalid(`invalid BindName: ${error.message}`)
    throw error
  }
}

/** The grants of a login token. */
export interface Bindings {
  ServiceIdentities: AclServiceIdentity[]
  NodeIdentities: AclNodeIdentity[]
  Roles: AclLink[]
}

/**
 * @param rules the auth method's rules; one with an invalid selector never matches
 * @param roleId looks up a role by name; missing roles are skipped
 * @throws ConsulError refused if a computed name is invalid
 */
export function bindingsFor(
  rules: readonly AclBindingRule[],
  identity: Identity,
  datacenter: string,
  roleId: (name: string) => string | undefined,
): Bindings {
  const names = Object.fromEntries(Object.entries(identity.names).map(([name, text]) => [name, text.toLowerCase()]))
  const bindings: Bindings = { ServiceIdentities: [], NodeIdentities: [], Roles: [] }
  for (const { BindType, BindName } of rules.filter((rule) => matches(rule, identity))) {
    const name = boundName(BindType, BindName, names)
    if (BindType === 'service') bindings.ServiceIdentities.push({ ServiceName: name, Datacenters: null })
    else if (BindType === 'node') bindings.NodeIdentities.push({ NodeName: name, Datacenter: datacenter })
    else {
      const ID = roleId(name)
      if (ID !== undefined) bindings.Roles.push({ ID, Name: '' })
    }
  }
  return bindings
}

function matches({ Selector }: AclBindingRule, { row, selectable }: Identity): boolean {
  if (filterValidationError(Selector, selectable) !== undefined) return false
  return makeFilter(Selector, selectable)?.(row) ?? true
}

function boundName(type: string, template: string, names: Record<string, string>): string {
  const target = `${quoteGo(type)} bind name for bind target`
  const refused = (reason: string) => new ConsulError('refused', reason)
  if (!isBindType(type)) throw refused(`cannot compute ${target}: unknown binding rule bind type: ${type}`)
  let name: string
  try {
    name = interpolate(template, names)
  } catch (error) {
    if (error instanceof TemplateError) throw refused(`cannot compute ${target}: ${error.message}`)
    throw error
  }
  if (!NAMES[type].test(name)) throw refused(`computed ${target} is invalid: ${quoteGo(name)}`)
  return name
}
