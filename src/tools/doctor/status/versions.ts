/** Groups the agents by the product and version that they run, which shows how far a migration or an upgrade is. */
import type { AgentMember } from '../../../api/index.ts'
import { counted } from '../../../cli/kv/display.ts'
import { type Release, releaseName, releaseOf } from '../../../model/cluster/release.ts'
import { hasFailed, isAlive, isServer } from '../facts.ts'
import { listOf } from '../wording.ts'

/** With the names of the agents that run it. */
export interface ReleaseInUse extends Release {
  Servers: string[]
  Clients: string[]
}

const NAMES_MAX = 3
const compareNames = new Intl.Collator('en', { numeric: true }).compare

/** Failed agents count, since they may come back as they were. Consul comes first, and then older before newer. */
export function releasesInUse(members: readonly AgentMember[]): ReleaseInUse[] {
  const byName = new Map<string, ReleaseInUse>()
  for (const member of members.filter((each) => isAlive(each) || hasFailed(each))) {
    const release = releaseOf(member.Tags)
    const group = byName.get(releaseName(release)) ?? { ...release, Servers: [], Clients: [] }
    byName.set(releaseName(release), group)
    group[isServer(member) ? 'Servers' : 'Clients'].push(member.Name)
  }
  for (const { Servers, Clients } of byName.values()) for (const names of [Servers, Clients]) names.sort(compareNames)
  return [...byName.values()].sort((a, b) => compareNames(releaseName(a), releaseName(b)))
}

/** @returns a summary, and a line for each release if there are several */
export function describeReleases(releases: readonly ReleaseInUse[]): [summary: string, details: string[]] {
  if (releases.length === 1) return [`${releaseName(releases[0]!)} on ${rolesOf(releases[0]!)}`, []]
  const agentsIn = (some: readonly ReleaseInUse[]) =>
    some.reduce((sum, { Servers, Clients }) => sum + Servers.length + Clients.length, 0)
  const [all, ours] = [agentsIn(releases), agentsIn(releases.filter(({ Product }) => Product === 'Proconsul'))]
  const summary =
    ours > 0 && ours < all
      ? `Proconsul on ${ours} of ${all} agents`
      : `${releases.length} versions of ${releases[0]!.Product} on ${all} agents`
  const details = releases.map(
    (each) => `${releaseName(each)} on ${rolesOf(each)}: ${listOf([...each.Servers, ...each.Clients], NAMES_MAX)}`,
  )
  return [summary, details]
}

function rolesOf({ Servers, Clients }: ReleaseInUse): string {
  const servers = Servers.length > 0 && counted(Servers.length, 'server')
  const clients = Clients.length > 0 && counted(Clients.length, 'client agent')
  return [servers, clients].filter(Boolean).join(' and ')
}
