/**
 * Post-processes the graph that discovery-chain.ts assembles: rejects cycles, flattens nested splitters and removes
 * unreachable nodes.
 */
import { assert } from '../../base/assert.ts'
import { type Recursion, recurse } from '../../base/recursion.ts'
import type { HeaderModifiers } from '../../model/config-entries/common.ts'
import { splitWeight } from '../../model/config-entries/rules-routing.ts'
import { ConsulError } from '../../model/errors.ts'
import type { DiscoveryNode, DiscoverySplit } from '../../model/mesh/discovery-chain.ts'
import { type ChainBudget, ChainTooLarge } from './chain-budget.ts'

/** Nodes by `type:name`. */
export type Graph = Map<string, DiscoveryNode>

export function nodeIn(graph: Graph, key: string): DiscoveryNode {
  const node = graph.get(key)
  assert(node !== undefined, 'discovery chain refers to a missing node')
  return node
}

/** @throws ConsulError refused */
export function rejectCycles(graph: Graph, start: string): void {
  recurse(visit(graph, start, new Set(), new Set()))
}

/**
 * @param path the nodes that lead to this one, in order
 * @param acyclic nodes known to lead to no cycle. Skipping them matters, since the number of paths can be exponential.
 */
function* visit(graph: Graph, key: string, path: Set<string>, acyclic: Set<string>): Recursion<void> {
  if (path.has(key)) throw new ConsulError('refused', `detected circular reference: [${[...path, key].join(' -> ')}]`)
  path.add(key)
  // Visit in reverse order like Consul, so that the error names the same cycle.
  for (const next of nextNodes(nodeIn(graph, key)).reverse())
    if (!acyclic.has(next)) yield visit(graph, next, path, acyclic)
  path.delete(key)
  acyclic.add(key)
}

/**
 * Maximum number of splits after flattening. Weights cannot distinguish more, and each level of nesting can double
 * them.
 */
const SPLITS_MAX = 10_000

/** @throws ConsulError refused */
export function flattenSplitters(graph: Graph, budget?: ChainBudget): void {
  for (let changed = true; changed;) {
    changed = false
    for (const node of graph.values()) {
      if (node.Splits === null) continue
      const flat: DiscoverySplit[] = []
      for (const split of node.Splits) {
        const inner = nodeIn(graph, split.NextNode).Splits
        if (inner === null) {
          flat.push(split)
          continue
        }
        changed = true
        for (const each of inner) {
          const merged = mergeSplits(split, each)
          budget?.spend(merged)
          flat.push(merged)
        }
        if (flat.length > SPLITS_MAX)
          throw new ChainTooLarge('refused', `splitter "${node.Name}" expands to more than ${SPLITS_MAX} splits`)
      }
      node.Splits = flat
    }
  }
}

/**
 * Merges an outer and an inner split. The outer one's header modifiers apply first to requests and last to responses.
 */
function mergeSplits(outer: DiscoverySplit, inner: DiscoverySplit): DiscoverySplit {
  const weight = Math.fround(Math.fround(outer.Weight * inner.Weight) / 100)
  const [before, after] = [outer.Definition, inner.Definition]
  return {
    Definition: after && {
      ...after,
      RequestHeaders: mergedHeaders(before?.RequestHeaders ?? null, after.RequestHeaders),
      ResponseHeaders: mergedHeaders(after.ResponseHeaders, before?.ResponseHeaders ?? null),
    },
    Weight: splitWeight(weight),
    NextNode: inner.NextNode,
  }
}

/** `second` takes precedence where both name a header. */
function mergedHeaders(first: HeaderModifiers | null, second: HeaderModifiers | null): HeaderModifiers | null {
  if (first === null || second === null) return first ?? second
  const joined = (a: Record<string, string> | null, b: Record<string, string> | null) =>
    a === null && b === null ? null : { ...a, ...b }
  return {
    Add: joined(first.Add, second.Add),
    Set: joined(first.Set, second.Set),
    Remove: first.Remove === null ? second.Remove : [...new Set([...first.Remove, ...(second.Remove ?? [])])],
  }
}

export function dropUnused(graph: Graph, start: string): void {
  const used = new Set<string>()
  const pending = [start]
  for (let key = pending.pop(); key !== undefined; key = pending.pop()) {
    if (used.has(key)) continue
    used.add(key)
    for (const next of nextNodes(nodeIn(graph, key))) pending.push(next)
  }
  for (const key of [...graph.keys()]) if (!used.has(key)) graph.delete(key)
}

function nextNodes(node: DiscoveryNode): string[] {
  return (node.Routes ?? node.Splits ?? []).map(({ NextNode }) => NextNode)
}
