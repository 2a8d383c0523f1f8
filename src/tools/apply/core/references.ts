/** What definitions refer to, and which of those references a plan would break. */
import type { KnownEntry } from '../../../model/config-entries/config-entry.ts'
import { rowOf } from './definitions.ts'
import { type Change, type Item, idOf, itemsAfter, titleOf } from './items.ts'
import { type Problem, problemOf } from './problems.ts'

/** The IDs of the objects that must exist when an ACL object is written. */
export function linksOf(item: Item): string[] {
  if (item.kind === 'binding-rule') return [idOf('auth-method', String(item.fields.AuthMethod))]
  if (item.kind !== 'role') return []
  return ((item.fields.Policies ?? []) as string[]).map((name) => idOf('policy', name))
}

/** The servers would let these deletions change or delete objects that are to stay. */
export function brokenLinks(changes: readonly Change[], stored: ReadonlyMap<string, Item>): Problem[] {
  const deleted = new Map(changes.flatMap(({ action, before }) => (action === 'delete' ? [[before.id, before]] : [])))
  if (deleted.size === 0) return []
  return [...itemsAfter(stored, changes).values()].flatMap((user) =>
    linksOf(user)
      .filter((id) => deleted.has(id))
      .map((id) => problemOf(user, `still uses ${titleOf(deleted.get(id)!)}, which would be deleted`)),
  )
}

/** A reference that the servers accept without its target. */
interface Reference {
  id: string
  /** Of an API gateway. */
  listener?: string
}

/** The references that lead nowhere after the changes, other than those that already do. */
export function danglingReferences(changes: readonly Change[], stored: ReadonlyMap<string, Item>): Problem[] {
  if (changes.every(({ before, after }) => (before ?? after)?.kind === 'key')) return []
  const final = itemsAfter(stored, changes)
  const earlier = new Map(changes.map(({ before, after }) => [after, before]))
  return [...final.values()].flatMap((user) => {
    const known = missingTargets(earlier.has(user) ? earlier.get(user) : user, stored)
    const added = [...missingTargets(user, final)].filter((target) => !known.has(target))
    return added.map((target) => problemOf(user, `refers to ${target}, which would not exist`))
  })
}

/** @returns their titles */
function missingTargets(user: Item | undefined, items: ReadonlyMap<string, Item>): Set<string> {
  const titles = referencesOf(user).flatMap(({ id, listener }) => {
    const target = items.get(id)
    if (target === undefined) return id.replace(':', ' ')
    if (!listener || target.kind !== 'config') return []
    const listeners = (target.fields.Listeners ?? []) as { Name: string }[]
    return listeners.some(({ Name }) => Name === listener) ? [] : `the listener ${listener} of ${titleOf(target)}`
  })
  return new Set(titles)
}

export const isInterpolated = (bindName: string) => /\$\{/.test(bindName)

function referencesOf(item: Item | undefined): Reference[] {
  if (item?.kind === 'binding-rule') {
    const [kind, name] = [item.fields.BindType, String(item.fields.BindName)]
    return (kind === 'role' || kind === 'policy') && !isInterpolated(name) ? [{ id: idOf(kind, name) }] : []
  }
  if (item?.kind !== 'config') return []
  const entry = rowOf<KnownEntry>(item.kind, item.fields)
  const entryId = ({ Kind, Name }: { Kind: string; Name: string }) => idOf('config', `${Kind}/${Name}`)
  if (entry.Kind === 'http-route' || entry.Kind === 'tcp-route')
    return (entry.Parents ?? []).map((parent) => ({ id: entryId(parent), listener: parent.SectionName }))
  if (entry.Kind !== 'api-gateway') return []
  return (entry.Listeners ?? []).flatMap(({ TLS }) => TLS.Certificates ?? []).map((each) => ({ id: entryId(each) }))
}
