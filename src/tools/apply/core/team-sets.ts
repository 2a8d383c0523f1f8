/**
 * The sets `@TEAM` and `@TEAM.NAME` belong to a team, whose administrators may write their inventories. A run with a
 * broader token must not act on what they put there, so such a set can have only the names that the team owns.
 */

import { teamKeys } from '../../../model/kv/inventory.ts'
import { idOf, kindOfId } from './items.ts'

export function isOfTeam(team: string, id: string): boolean {
  const kind = kindOfId(id)
  if (kind === 'key') return id.startsWith(idOf(kind, teamKeys(team)))
  if (kind === 'query') return id.startsWith(idOf(kind, `${team}-`))
  const service = /^(?:failover:|config:service-(?:defaults|intentions|resolver|router|splitter)\/)(.*)$/s.exec(id)?.[1]
  return service === team || service?.startsWith(`${team}-`) === true
}

export const outsideTeam = (team: string): string =>
  `is not the team's: its sets have only keys below ${teamKeys(team)}, queries ${team}-…, and the entries and failovers of the services ${team} and ${team}-…`
