/**
 * Equality of catalog rows, which makes repeated registrations no-ops.
 *
 * All servers of a cluster must agree, so this follows Go's `reflect.DeepEqual`: lists compare in order, and null
 * differs from empty. Node names are case-insensitive. Raft indexes are ignored, as are a check's type and timing
 * outside its `Definition`. Source: Consul's agent/structs, `IsSame` of Node, NodeService and HealthCheck.
 */
import { deepEqual } from '../../../base/deep-equal.ts'
import type { Node, NodeService, RegisterRequest, Weights } from '../../../model/catalog.ts'
import type { HealthCheck } from '../../../model/health.ts'
import { nodeKey } from '../engine/tables.ts'

export { deepEqual }

/** Ignores `Locality`: a node that differs only in it keeps its row. */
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

/** Whether the request would change the node. `SkipNodeUpdate` leaves an existing node unchanged. */
export function changesNode(request: RegisterRequest, node: Node | undefined): boolean {
  if (node === undefined) return true
  if (request.SkipNodeUpdate) return false
  const wanted = nodeOf(request, node)
  return !sameNode(wanted, node) || !deepEqual(wanted.Locality, node.Locality)
}

/** Builds the node row for a registration, with the Raft indexes of `before`, or zero. */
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
 * Whether storing `wanted` would leave the row unchanged. Like Consul, ignores `Locality` and `SocketPath`; all servers
 * must share this quirk. Missing weights count as the default.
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

/**
 * Whether the row equals the registration exactly, in which case gateway mappings and virtual IPs are not updated
 * either.
 */
export function isAsAsked(before: NodeService, requested: NodeService): boolean {
  return (
    sameService(before, requested) &&
    requested.Weights !== null &&
    deepEqual(before.Weights, requested.Weights) &&
    before.SocketPath === requested.SocketPath &&
    deepEqual(before.Locality, requested.Locality)
  )
}

/** DNS carries weights as 16 bits (RFC 2782). */
const WEIGHT_MAX = 65535

/** Returns the weights to store: 1 and 1 if they are missing or out of range for DNS. */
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
