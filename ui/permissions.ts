/**
 * Permission checks, used to hide actions that the token may not perform. All checks of one render go to the agent in
 * one request, so a list may check each of its rows. Results belong to one token, and are dropped with it.
 */
import { useLayoutEffect, useState } from 'preact/hooks'
import type { AclAccess } from '../src/api/index.ts'
import { agentOf, isForbidden } from './agent.ts'
import { useConnected } from './live.ts'
import { getPreference, usePreference } from './session.ts'
import { settings } from './settings.ts'

/** The agent's limit for one request. */
const BATCH_MAX = 64
/** Results that nothing on screen uses are dropped above this number. */
const CACHED_MAX = 2000
const RETRY_MS = 2000

interface Check {
  datacenter: string
  access: AclAccess
  /** Undefined until the first response. */
  allowed: boolean | undefined
  /** The number of the latest request, so that an earlier response cannot replace a later one. */
  requested: number
  watchers: Set<() => void>
}

let owner = ''
let checks = new Map<string, Check>()
const due = new Set<Check>()
let requests = 0

function checksOf(token: string): Map<string, Check> {
  if (token !== owner) {
    owner = token
    checks = new Map()
    due.clear()
  }
  return checks
}

/**
 * Whether the token has a permission. False until that is known.
 * @param Segment the name of a service, key, node and so on. For `intention`, the destination.
 */
export function usePermission(datacenter: string, Resource: string, Access: string, Segment = ''): boolean {
  return usePermissionState(datacenter, Resource, Access, Segment) === true
}

/** Like `usePermission`, but undefined until the result is known. */
export function usePermissionState(
  datacenter: string,
  Resource: string,
  Access: string,
  Segment = '',
): boolean | undefined {
  return usePermissions(datacenter, [{ Resource, Access, Segment }])[0]
}

/**
 * Checks several permissions. They are checked again whenever a component mounts, and after a reconnect.
 * @returns the results in the same order; undefined where not yet known
 */
export function usePermissions(datacenter: string, accesses: readonly AclAccess[]): (boolean | undefined)[] {
  const token = usePreference('token')
  const connected = useConnected()
  const [, rerender] = useState({})
  const keys = accesses.map(({ Resource, Access, Segment = '' }) =>
    JSON.stringify([datacenter, Resource, Access, Segment]),
  )
  useLayoutEffect(() => {
    if (!settings.acl) return
    const notify = () => rerender({})
    const known = checksOf(getPreference('token'))
    const watched = accesses.map((access, at) => {
      const check = known.get(keys[at]!) ?? {
        datacenter,
        access,
        allowed: undefined,
        requested: 0,
        watchers: new Set(),
      }
      known.set(keys[at]!, check)
      check.watchers.add(notify)
      schedule(check)
      return check
    })
    return () => {
      for (const check of watched) check.watchers.delete(notify)
    }
  }, [keys.join('\n'), token, connected])
  return keys.map((key, at) => {
    if (settings.snapshot && accesses[at]!.Access.startsWith('write')) return false
    return !settings.acl || checksOf(token).get(key)?.allowed
  })
}

/** Checks everything on screen again, after a change of tokens, roles or policies. */
export function refreshPermissions(): void {
  for (const [key, check] of checks) {
    if (check.watchers.size === 0) checks.delete(key)
    else schedule(check)
  }
}

function schedule(check: Check): void {
  if (due.size === 0) setTimeout(flush)
  due.add(check)
}

function flush(): void {
  // Drops the checks of a token that has just been replaced.
  checksOf(getPreference('token'))
  const wanted = [...due].filter(({ watchers }) => watchers.size > 0)
  due.clear()
  if (checks.size > CACHED_MAX) for (const [key, { watchers }] of checks) if (watchers.size === 0) checks.delete(key)
  for (const datacenter of new Set(wanted.map((check) => check.datacenter))) {
    const group = wanted.filter((check) => check.datacenter === datacenter)
    for (let at = 0; at < group.length; at += BATCH_MAX) void request(datacenter, group.slice(at, at + BATCH_MAX))
  }
}

async function request(datacenter: string, batch: readonly Check[]): Promise<void> {
  const number = ++requests
  const cache = checks
  for (const check of batch) check.requested = number
  let results: { Allow: boolean }[] = []
  try {
    results = await agentOf(datacenter).acl.authorize(batch.map(({ access }) => access))
  } catch (error) {
    // A rejected token may do nothing. Other errors, such as a missing leader, say nothing about the token.
    if (!isForbidden(error)) {
      setTimeout(() => {
        if (cache === checks) for (const check of batch) if (check.requested === number) schedule(check)
      }, RETRY_MS)
      return
    }
  }
  for (const [at, check] of batch.entries()) {
    const allowed = results[at]?.Allow === true
    if (check.requested !== number || check.allowed === allowed) continue
    check.allowed = allowed
    for (const notify of check.watchers) notify()
  }
}
