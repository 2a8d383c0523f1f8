/**
 * Evaluates binding rules. A rule whose selector matches the identity grants a service identity, a node identity, a
 * role, a policy or a templated policy. The name, or the template's variable, may interpolate the identity's attributes
 * with `${…}`. Source: Consul's agent/consul/auth/binder.go, and the documentation of later versions for the last two.
 */

import { quoteGo } from '../../base/go/quote.ts'
import { BIND_NAME_CHARS_MAX } from '../../base/limits/table.ts'
import type { Slices } from '../../base/slices.ts'
import type { AclBindingRule, AclTemplatedPolicy } from '../../model/acl/acl.ts'
import type { Grant, GrantKind } from '../../model/acl/grant-kinds.ts'
import { refused } from '../../model/errors.ts'
import { IDENTITY_NAME, POLICY_NAME, ROLE_NAME } from '../acl/names.ts'
import { templatedPolicyError } from '../acl/templated.ts'
import { filterValidationError, matchesStored } from '../filter/filter.ts'
import { HilError, interpolate } from '../hil/hil.ts'
import type { Identity } from './identity.ts'

const NAMES = { service: IDENTITY_NAME, node: IDENTITY_NAME, role: ROLE_NAME, policy: POLICY_NAME } as const
const TEMPLATED = 'templated-policy'

/** The bind types whose `BindName` is interpolated. */
export type BindType = keyof typeof NAMES

function isBindType(text: string): text is BindType {
  return Object.hasOwn(NAMES, text)
}

/**
 * Validates a binding rule and returns the error message, if any.
 * @param blank an identity of the rule's auth method with empty attributes
 */
export function bindingRuleError(rule: AclBindingRule, blank: Identity): string | undefined {
  const { Selector, BindType, BindName, BindVars } = rule
  const selectorError = filterValidationError(Selector, blank.selectable)
  if (selectorError !== undefined) return `invalid Binding Rule: Selector is invalid: ${selectorError}`
  const invalid = (reason: string) => `Invalid Binding Rule: ${reason}`
  if (BindType === '') return invalid('no BindType is set')
  if (BindName === '') return invalid('no BindName is set')
  if (BindName.length + (BindVars?.Name?.length ?? 0) > BIND_NAME_CHARS_MAX) {
    return invalid(`BindName and BindVars are longer than ${BIND_NAME_CHARS_MAX} characters`)
  }
  const names = Object.fromEntries(Object.keys(blank.names).map((name) => [name, 'fake']))
  if (BindType === TEMPLATED) {
    const bound = boundTemplate(rule, names)
    return typeof bound === 'string' ? invalid(bound) : undefined
  }
  if (!isBindType(BindType)) return invalid(`unknown BindType ${quoteGo(BindType)}`)
  if (BindVars?.Name) return invalid(`BindVars can only be set when BindType is "${TEMPLATED}"`)
  try {
    return NAMES[BindType].test(interpolate(BindName, names)) ? undefined : invalid('invalid BindName')
  } catch (error) {
    if (error instanceof HilError) return invalid(`invalid BindName: ${error.message}`)
    throw error
  }
}

/** The grants of a login token. */
export type Bindings = { [Kind in GrantKind]: Grant<Kind>[] }

/**
 * @param rules those that match the identity
 * @param idOf looks up a role or policy by name; missing ones are skipped
 * @throws ConsulError refused if a computed name is invalid
 */
export function bindingsFor(
  rules: readonly AclBindingRule[],
  identity: Identity,
  datacenter: string,
  idOf: (kind: 'role' | 'policy', name: string) => string | undefined,
): Bindings {
  const names = Object.fromEntries(Object.entries(identity.names).map(([name, text]) => [name, text.toLowerCase()]))
  const bindings: Bindings = {
    ServiceIdentities: [],
    NodeIdentities: [],
    Roles: [],
    Policies: [],
    TemplatedPolicies: [],
  }
  for (const rule of rules) {
    const { BindType, BindName } = rule
    if (BindType === TEMPLATED) {
      const bound = boundTemplate(rule, names)
      if (typeof bound === 'string') throw refused(`cannot compute the templated policy: ${bound}`, 'server-failure')
      bindings.TemplatedPolicies.push(bound)
      continue
    }
    const name = boundName(BindType, BindName, names)
    if (BindType === 'service') bindings.ServiceIdentities.push({ ServiceName: name, Datacenters: null })
    else if (BindType === 'node') bindings.NodeIdentities.push({ NodeName: name, Datacenter: datacenter })
    else {
      const isRole = BindType === 'role'
      const ID = idOf(isRole ? 'role' : 'policy', name)
      if (ID !== undefined) bindings[isRole ? 'Roles' : 'Policies'].push({ ID, Name: '' })
    }
  }
  return bindings
}

/** A rule with an invalid selector never matches. */
export function* matchingRules(
  rules: readonly AclBindingRule[],
  { row, selectable }: Identity,
): Slices<AclBindingRule[]> {
  const matching: AclBindingRule[] = []
  for (const rule of rules) {
    if (yield* matchesStored(rule.Selector, selectable, row)) matching.push(rule)
    yield
  }
  return matching
}

/**
 * `BindName` is the template's name as it is, so that no attribute of an identity can select a template.
 * @returns the templated policy, or an error message
 */
function boundTemplate(
  { BindName, BindVars }: AclBindingRule,
  names: Record<string, string>,
): AclTemplatedPolicy | string {
  try {
    const Name = interpolate(BindVars?.Name ?? '', names)
    const use = { TemplateID: '', TemplateName: BindName, TemplateVariables: { Name }, Datacenters: null }
    return templatedPolicyError(use) ?? use
  } catch (error) {
    if (error instanceof HilError) return `invalid BindVars: ${error.message}`
    throw error
  }
}

function boundName(type: string, template: string, names: Record<string, string>): string {
  const target = `${quoteGo(type)} bind name for bind target`
  if (!isBindType(type))
    throw refused(`cannot compute ${target}: unknown binding rule bind type: ${type}`, 'server-failure')
  let name: string
  try {
    name = interpolate(template, names)
  } catch (error) {
    if (error instanceof HilError) throw refused(`cannot compute ${target}: ${error.message}`, 'server-failure')
    throw error
  }
  if (!NAMES[type].test(name)) throw refused(`computed ${target} is invalid: ${quoteGo(name)}`)
  return name
}
