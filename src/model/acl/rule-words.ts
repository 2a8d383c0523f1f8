/**
 * The vocabulary of ACL rules. Other words have no effect. The servers refuse most of them in new rules
 * (core/acl/ignored-rules.ts); the commands and the UI point at their lines, in stored policies too.
 */
import { attempt } from '../../base/attempt.ts'
import { keyText, parseHclTree } from '../../base/hcl/hcl.ts'
import type { Node } from '../../base/hcl/parse.ts'
import { nearestName } from '../../base/text/nearest.ts'

/** Resources without names. */
export const UNNAMED = ['acl', 'keyring', 'mesh', 'operator', 'peering'] as const
/** Resources whose rules match names. */
export const NAMED = ['agent', 'event', 'key', 'node', 'query', 'role', 'service', 'session'] as const

export const BLOCKS = NAMED.flatMap((resource) => [resource, `${resource}_prefix`])
export const RULE_WORDS: readonly string[] = [...UNNAMED, ...BLOCKS]
const FURTHER_FIELDS: Record<string, readonly string[]> = { service: ['intentions'], role: ['max_token_ttl'] }
export const fieldsOf = (block: string): readonly string[] => [
  'policy',
  ...(FURTHER_FIELDS[block.replace('_prefix', '')] ?? []),
]
/** A generated policy may repeat one mistake thousands of times. */
const WORDS_MAX = 20

export interface UnknownRuleWord {
  word: string
  line?: number
  /** The known word that it resembles. */
  likely?: string
}

/** The first 20 ignored words of rules in HCL or JSON, in their order. Rules with a syntax error have none. */
export function unknownRuleWords(rules: string): UnknownRuleWord[] {
  const found: UnknownRuleWord[] = []
  // Flattening JSON repeats the token of an outer key for each inner one.
  const reported = new Set<unknown>()

  /** @param outer the enclosing keys: a block's name, and its label */
  function visit(node: Node, outer: readonly string[]): void {
    if (node.kind === 'list') for (const element of node.items) visit(element, outer)
    if (node.kind !== 'object') return
    for (const { keys, value } of node.items) {
      const path = [...outer]
      const unknown = keys.find((key) => {
        const word = keyText(key)
        const known = wordsWithin(path)
        path.push(word.toLowerCase())
        if (known === undefined || known.includes(word.toLowerCase())) return false
        if (!reported.has(key) && found.length < WORDS_MAX) {
          const likely = nearestName(word, known)
          found.push({ word, line: key.line, ...(likely !== undefined && { likely }) })
          reported.add(key)
        }
        return true
      })
      if (unknown === undefined) visit(value, path)
    }
  }

  visit(treeOf(rules), [])
  return found
}

/** A rule such as `service ""`. It matches only the empty name, where `service_prefix ""` matches all. */
export interface EmptyNameRule {
  resource: string
  line?: number
}

/** A rule for a name or prefix, such as `role_prefix "pay-"`. */
export interface NamedRule {
  block: string
  name: string
  line: number
}

/** Rules with a syntax error have none. */
export function namedRules(rules: string): NamedRule[] {
  const found: NamedRule[] = []

  function visit(node: Node, outer: readonly string[]): void {
    if (node.kind === 'list') for (const element of node.items) visit(element, outer)
    if (node.kind !== 'object') return
    for (const { keys, value } of node.items) {
      const path = [...outer, ...keys.map(keyText)]
      if (path.length < 2) visit(value, path)
      else found.push({ block: path[0]!.toLowerCase(), name: path[1]!, line: keys[1 - outer.length]!.line })
    }
  }

  visit(treeOf(rules), [])
  return found
}

/** The first such rule of each resource, unless the rules also have the prefix form, as those for two versions do. */
export function emptyNameRules(rules: string): EmptyNameRule[] {
  const lines = new Map<string, number>()
  for (const { block, name, line } of namedRules(rules)) if (name === '' && !lines.has(block)) lines.set(block, line)
  return NAMED.filter((resource) => lines.has(resource) && !lines.has(`${resource}_prefix`)).map((resource) => ({
    resource,
    line: lines.get(resource)!,
  }))
}

export const emptyNameText = ({ resource }: EmptyNameRule): string =>
  `${resource} "" matches only the empty name. To match all names, write ${resource}_prefix ""`

function treeOf(rules: string): Node {
  const items = attempt(() => parseHclTree(rules, { commentsEndAtLf: true })) ?? []
  return { kind: 'object', items, line: 1, column: 1 }
}

/** @returns undefined where any word may stand, or where the parser refuses a wrong one itself */
function wordsWithin([block, ...inner]: readonly string[]): readonly string[] | undefined {
  if (block === undefined) return RULE_WORDS
  if (inner.length !== 1 || !BLOCKS.includes(block)) return undefined
  return fieldsOf(block)
}
