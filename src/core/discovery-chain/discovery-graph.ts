/**
 * What is done to the graph of a discovery chain once it is put together (discovery-chain.ts): circles are refused, a
 * splitter behind a splitter is taken into it, and what nothing leads to any more goes.
 */
import { assert } from '../../base/assert.ts'
import type { HeaderModifiers } from '../../model/config-entries/common.ts'
import { splitWeight } from '../../model/config-entries/rules-routing.ts'
import type { DiscoveryNode, DiscoverySplit } from '../../model/discovery-chain.ts'
import { ConsulError } from '../../model/errors.ts'

/** By type and name. */
export type Graph = Map<string, DiscoveryNode>

export function nodeIn(graph: Graph, key: string): DiscoveryNode {
  const node = graph.get(key)
  assert(node !== undefined, 'a chain leads to a node that it does not have')
  return node
}

/** @throws ConsulError refused */
export function refuseCircles(graph: Graph, start: string): void {
  const path: string[] = []
  const onPath = new Set<string>()
  /** No circle begins behind these: by how many ways a node can be reached may be without bounds. */
  const clear = new Set<string>()
  const visit = (key: string): void => {
    path.push(key)
    if (onPath.has(key)) throw new ConsulError('refused', `detected circular reference: [${path.join(' -> ')}]`)
    onPath.add(key)
    // The last way first, as Consul's own search does, which decides what circle is named.
    for (const next of nextNodes(nodeIn(graph, key)).reverse()) if (!clear.has(next)) visit(next)
    onPath.delete(key)
    clear.add(key)
    path.pop()
  }
  visit(start)
}

/** More ways than percent can be told apart; splitters behind splitters double them at each step. */
const SPLITS_MAX = 10_000

/** @throws ConsulError refused */
export function flattenSplitters(graph: Graph): void {
  for (let changed = true; changed; ) {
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
        for (const each of inner) flat.push(throughBoth(split, each))
        if (flat.length > SPLITS_MAX)
          throw new ConsulError('refused', `more than ${SPLITS_MAX} ways lead through "${node.Name}"`)
      }
      node.Splits = flat
    }
  }
}

/** One way in place of two: a request meets the outer splitter's headers first, an answer meets them last. */
function throughBoth(outer: DiscoverySplit, inner: DiscoverySplit): DiscoverySplit {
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

/** The second wins where both name a header. */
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
  const left = [start]
  for (let key = left.pop(); key !== undefined; key = left.pop()) {
    if (used.has(key)) continue
    used.add(key)
    for (const next of nextNodes(nodeIn(graph, key))) left.push(next)
  }
  for (const key of [...graph.keys()]) if (!used.has(key)) graph.delete(key)
}

function nextNodes(node: DiscoveryNode): string[] {
  return (node.Routes ?? node.Splits ?? []).map(({ NextNode }) => NextNode)
}
