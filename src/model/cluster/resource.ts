/**
 * Resources of the experimental v2 catalog in Consul 1.16. They are stored and replicated, but only their identity is
 * interpreted. Source: Consul's proto-public/pbresource.
 */
import type { WithUnknown } from '../fields.ts'

export interface ResourceId extends WithUnknown {
  Uid: string
  Name: string
  Type: ({ Group: string; GroupVersion: string; Kind: string } & WithUnknown) | null
  Tenancy: ({ Partition: string; Namespace: string; PeerName: string } & WithUnknown) | null
}

export interface Resource extends WithUnknown {
  ID: ResourceId | null
  /** The index of the command that wrote it, as a string. */
  Version: string
}

export interface ResourceRequest {
  /** 1 for a write, 2 for a delete. */
  Type: number
  Write: { Resource: Resource | null } | null
  Delete: { ID: ResourceId | null; Version: string } | null
}
