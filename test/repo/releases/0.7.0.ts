/** A program written against the release 0.7.0. `npm run types` compiles it. Never change it to make that pass. */
import type { AclDenial, AclMissingPermission, Consul } from 'proconsul/api'

export async function missingPermissions(consul: Consul, accessor: string): Promise<AclMissingPermission[]> {
  const { Denials } = await consul.acl.denials({ accessor })
  return Denials.filter(({ Kind }) => Kind === 'denied').flatMap(({ Missing }) => Missing)
}

export async function agentsWithoutAnswer(consul: Consul): Promise<string[]> {
  const { Agents } = await consul.acl.denials()
  return Agents.filter((agent) => agent.Error !== '').map(({ Node }) => Node)
}

export const rulesToAdd = (denials: AclDenial[]): string[] => denials.map(({ Rule }) => Rule)
