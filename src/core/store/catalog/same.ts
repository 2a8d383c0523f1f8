/**
 * When two catalog rows say the same thing, so that registering the same again writes nothing.
 *
 * Equality is Go's `reflect.DeepEqual`, as all servers of a cluster must agree on it: lists compare in order, and null
 * differs from empty. Names of nodes are read without regard to case. Indexes never count, nor does how a check is
 * run, but for its definition. Source: Consul's agent/structs, `IsSame` of Node, NodeService and HealthCheck.
 */
import { deepEqual } from '../../../base/deep-equal.ts'
import type { Node, NodeService, RegisterRequest, Weights } from '../../../model/catalog.ts'
import type { HealthCheck } from '../../../model/health.ts'
import { nodeKey } from '../engine/tables.ts'

export { deepEqual }

/** Where it runs does not count: a node that says nothing new but that keeps its row. */
export function sameNode(a: Node, b: Node): boolean {
  return (
    a.ID === b.ID &&
    nodeKey(a.Node) === nodeKey(b.Node) &&
    a.Address === b.Address &&
    a.Datacenter === b.Datacenter &&
    deepEqual(a.TaggedAddresses, b.TaggedAddresses) &&
    deepEqual(a.Meta, b.Meta) &&
    a.PeerName === b.PeerName &&
    deepEqual(a.others, b.others)
  )
}

/** Whether the request would change this node: never when it asks to leave the node alone. */
export function changesNode(request: RegisterRequest, node: Node | undefined): boolean {
  if (node === undefined) return true
  if (request.SkipNodeUpdate) return false
  const wanted = nodeOf(request, node)
  return !sameNode(wanted, node) || !deepEqual(wanted.Locality, node.Locality)
}

/** The row that a registration asks for, with the indexes of `before`, or none yet. */
export function nodeOf(request: RegisterRequest, before: Node | undefined): Node {
  return {
    ID: request.ID ?? '',
    Node: request.Node,
    Address: request.Address,
    Datacenter: request.Datacenter ?? '',
    TaggedAddresses: request.TaggedAddresses ?? null,
    Meta: request.NodeMeta ?? null,
    ...(request.Locality === undefined ? undefined : { Locality: request.Locality }),
    ...(request.PeerName === undefined ? undefined : { PeerName: request.PeerName }),
    ...(request.others === undefined ? undefined : { others: request.others }),
    CreateIndex: before?.CreateIndex ?? 0,
    ModifyIndex: before?.ModifyIndex ?? 0,
  }
}

/**
 * Whether putting `wanted` would leave the row as it is. Where it runs and its socket do not count, which is an accident of
 * Consul's that all servers must share. Missing weights are the default.
 */
export function sameService(before: NodeService, wanted: NodeService): boolean {
  return (
    before.ID === wanted.ID &&
    before.Service === wanted.Service &&
    before.Kind === wanted.Kind &&
    before.Address === wanted.Address &&
    before.Port === wanted.Port &&
    before.EnableTagOverride === wanted.EnableTagOverride &&
    deepEqual(before.Tags, wanted.Tags) &&
    deepEqual(before.TaggedAddresses, wanted.TaggedAddresses) &&
    deepEqual(before.Meta, wanted.Meta) &&
    deepEqual(before.Weights, storedWeights(wanted.Weights)) &&
    deepEqual(before.Proxy, wanted.Proxy) &&
    deepEqual(before.Connect, wanted.Connect) &&
    deepEqual(before.others, wanted.others)
  )
}

/** Whether the row is just what a registration asks for: then not even what follows from it is looked at. */
export function isAsAsked(before: NodeService, asked: NodeService): boolean {
  return (
    sameService(before, asked) &&
    asked.Weights !== null &&
    deepEqual(before.Weights, asked.Weights) &&
    before.SocketPath === asked.SocketPath &&
    deepEqual(before.Locality, asked.Locality)
  )
}

/** DNS carries weights as 16 bits (RFC 2782). */
const WEIGHT_MAX = 65535

/** Weights as the catalog keeps them: 1 and 1 in place of none, or of any that DNS could not carry. */
export function storedWeights(weights: Weights | null): Weights {
  if (weights === null || weights.Passing < 1 || weights.Warning < 0) return { Passing: 1, Warning: 1 }
  return weights.Passing > WEIGHT_MAX || weights.Warning > WEIGHT_MAX ? { Passing: 1, Warning: 1 } : weights
}

export function sameCheck(a: HealthCheck, b: HealthCheck): boolean {
  return (
    nodeKey(a.Node) === nodeKey(b.Node) &&
    a.CheckID === b.CheckID &&
    a.Name === b.Name &&
    a.Status === b.Status &&
    a.Notes === b.Notes &&
    a.Output === b.Output &&
    a.ServiceID === b.ServiceID &&
    a.ServiceName === b.ServiceName &&
    deepEqual(a.ServiceTags, b.ServiceTags) &&
    deepEqual(a.Definition, b.Definition) &&
    a.PeerName === b.PeerName &&
    deepEqual(a.others, b.others)
  )
}
