/**
 * Parses ACL rules in HCL or JSON: `key_prefix "app/" { policy = "read" }`. Like Consul, it ignores unknown blocks, so
 * that stored policies that contain them keep working. Reference:
 * https://developer.hashicorp.com/consul/docs/security/acl/acl-rules
 */
import { quoteGo } from '../../base/go-quote.ts'
import { HclError, type HclObject, type HclValue, hiddenAfterCr, parseHcl } from '../../base/hcl/hcl.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Resource } from './authorizer.ts'

export const LEVELS = ['read', 'list', 'write', 'deny'] as const
export type Level = (typeof LEVELS)[number]

/** One rule of a policy. A resource without names (`operator = "read"`) is represented as a rule for the prefix "". */
export interface Rule {
  resource: Resource
  /** Whether `name` is a prefix rather than an exact name. */
  prefix: boolean
  name: string
  level: Level
}

/** Resources without names. */
const UNNAMED = ['acl', 'keyring', 'mesh', 'operator', 'peering'] as const
/** Resources whose rules match names. */
const NAMED = ['agent', 'event', 'key', 'node', 'query', 'service', 'session'] as const

/**
 * @param onRepeatedKey called with a description if a block assigns a key different values; the last value wins
 * @throws ConsulError refused, with the problem and its position
 */
export function parseRules(text: string, onRepeatedKey?: (problem: string) => void): Rule[] {
  if (text === '') return []
  const found = byLowerName(read(text, onRepeatedKey))
  const rules: Rule[] = []
  for (const resource of UNNAMED) {
    const configured = last(found.get(resource))
    if (configured === undefined || configured === '') continue
    rules.push({ resource, prefix: true, name: '', level: levelOf(configured, resource, undefined) })
  }
  for (const resource of NAMED) {
    for (const prefix of [false, true]) {
      const block = prefix ? `${resource}_prefix` : resource
      for (const value of found.get(block) ?? [])
        for (const rule of labeledRules(resource, prefix, block, value)) rules.push(rule)
    }
  }
  return rules
}

/**
 * Validates rules that are being written. Beyond parsing, it rejects ambiguous text: a repeated key, or text hidden in
 * a comment after a bare CR. Rules that are already stored keep the meaning that `parseRules` gives them.
 * @throws ConsulError refused
 */
export function validateNewRules(text: string): void {
  const hidden = parsing(() => hiddenAfterCr(text))
  if (hidden !== undefined) {
    throw refused(
      `Failed to parse ACL rules: At ${hidden.line}:${hidden.column}: a carriage return (CR) alone does not end a comment, ` +
        'so the text after it would be ignored; end lines with LF or CR LF',
    )
  }
  parseRules(text, (problem) => {
    throw refused(`Failed to parse ACL rules: ${problem}; remove one of the two`)
  })
}

/** The warning for a stored policy that repeats a key. The policy keeps working. */
export function repeatedKeyWarning(policyName: string, problem: string): string {
  return `ACL policy ${quoteGo(policyName)} repeats a key (${problem}): the last value counts; remove the others`
}

function read(text: string, onRepeatedKey: ((problem: string) => void) | undefined): HclObject {
  return parsing(() =>
    parseHcl(text, {
      // Only LF ends a comment, as in Consul's parser: a stored policy must grant the same on every server, Consul
      // servers included.
      commentsEndAtLf: true,
      onRepeatedKey: (key, { line, column }) =>
        onRepeatedKey?.(`At ${line}:${column}: ${quoteGo(key)} is set twice with different values`),
    }),
  )
}

function parsing<T>(parse: () => T): T {
  try {
    return parse()
  } catch (error) {
    if (error instanceof HclError) throw refused(`Failed to parse ACL rules: ${error.message}`)
    throw error
  }
}

/** Groups values by lowercased key, since block names are case-insensitive. */
function byLowerName(object: HclObject): Map<string, HclValue[]> {
  const found = new Map<string, HclValue[]>()
  for (const [name, value] of Object.entries(object)) {
    const lower = name.toLowerCase()
    const isBlocks = Array.isArray(value) && value.every((each) => typeof each === 'object')
    found.set(lower, [...(found.get(lower) ?? []), ...(isBlocks ? value : [value])])
  }
  return found
}

function last(values: HclValue[] | undefined): HclValue | undefined {
  return values?.at(-1)
}

/** Parses a labeled block: `{ "app/": [{ policy: "read" }] }`. */
function labeledRules(resource: Resource, prefix: boolean, block: string, labelled: HclValue): Rule[] {
  if (typeof labelled !== 'object' || Array.isArray(labelled)) throw malformedBlock(block)
  return Object.entries(labelled).flatMap(([name, value]) => {
    // In a block without a label, the field name serves as the label: `key { policy = "read" }` is a rule for the key
    // `policy`.
    const bodies = Array.isArray(value) ? value : [{ [name]: value }]
    return bodies.flatMap((body) => {
      if (typeof body !== 'object' || Array.isArray(body)) throw malformedBlock(block)
      return rulesOfBody(resource, prefix, block, name, byLowerName(body))
    })
  })
}

function rulesOfBody(
  resource: Resource,
  prefix: boolean,
  block: string,
  name: string,
  body: Map<string, HclValue[]>,
): Rule[] {
  const rules: Rule[] = [{ resource, prefix, name, level: levelOf(last(body.get('policy')) ?? '', block, name) }]
  const intentions = resource === 'service' ? last(body.get('intentions')) : undefined
  if (intentions !== undefined && intentions !== '') {
    rules.push({ resource: 'intention', prefix, name, level: levelOf(intentions, `${block} intentions`, name) })
  }
  return rules
}

function levelOf(configured: HclValue, block: string, name: string | undefined): Level {
  const level = typeof configured === 'string' ? LEVELS.find((each) => each === configured.toLowerCase()) : undefined
  if (level !== undefined && (level !== 'list' || block.startsWith('key_prefix') || block === 'key')) return level
  const where = name === undefined ? '' : ` for ${quoteGo(name)}`
  const shown = typeof configured === 'object' ? 'a block or list' : quoteGo(String(configured))
  throw refused(`Invalid ${block} policy: ${shown}${where}`)
}

function malformedBlock(block: string): ConsulError {
  return refused(`Failed to parse ACL rules: ${block} must be a block with a name and a policy`)
}

function refused(message: string): ConsulError {
  return new ConsulError('refused', message)
}
