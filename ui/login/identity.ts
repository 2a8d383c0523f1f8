/** Who is logged in: checks a token with the servers before it is stored, and notices when it stops being valid. */
import { useEffect, useLayoutEffect, useState } from 'preact/hooks'
import type { AclToken } from '../../src/api/index.ts'
import { agentOf, isUnknownToken, reasonOf } from '../agent.ts'
import { toast } from '../components/kit/index.ts'
import { useConnected, useLive } from '../live.ts'
import { refreshPermissions } from '../permissions.ts'
import { getPreference, setPreference, usePreference } from '../session.ts'
import { settings } from '../settings.ts'
import { useTexts } from './texts.ts'

export type Identity =
  /** @param datacenter one that knows the token */
  { kind: 'valid'; token: AclToken; datacenter: string } | { kind: 'unknown' | 'expired' | 'malformed' }

/** What an HTTP header can carry. */
const SECRET = /^[\x20-\x7e]{1,1024}$/
/** How often a token is checked once this browser's clock says that it has expired. */
const EXPIRED_POLL_MS = 5000
/** The longest delay of `setTimeout`. */
const DELAY_MS_MAX = 2 ** 31 - 1

let known: { secret: string; identity: Identity } | undefined
const listeners = new Set<() => void>()

function publish(secret: string, identity: Identity): void {
  known = { secret, identity }
  for (const notify of listeners) notify()
}

/**
 * Looks a secret up in the page's datacenter and in the agent's, since a local token is known in only one.
 * @param stale also works without a leader
 * @throws if no datacenter knows it and one did not respond
 */
async function identify(secret: string, pageDatacenter: string, stale = false): Promise<Identity> {
  if (!SECRET.test(secret)) return { kind: 'malformed' }
  let kind: 'unknown' | 'expired' = 'unknown'
  let failure: unknown
  for (const datacenter of new Set([settings.datacenter, pageDatacenter])) {
    try {
      return { kind: 'valid', token: await agentOf(datacenter).acl.tokens.self({ token: secret, stale }), datacenter }
    } catch (error) {
      if (!isUnknownToken(error)) failure = error
      else if (error.body.includes('expired')) kind = 'expired'
    }
  }
  if (failure !== undefined) throw failure
  return { kind }
}

/** Stores the secret if it is valid. */
export async function logIn(secret: string, datacenter: string): Promise<Identity> {
  // A stale read lets an operator log in during an outage, but may miss a token that has just been created.
  let identity = await identify(secret, datacenter, true)
  if (identity.kind === 'unknown') identity = await identify(secret, datacenter)
  if (identity.kind === 'valid') adopt(secret, identity.token, identity.datacenter)
  return identity
}

/**
 * Stores a token that the servers have just returned. The previous one is deleted if this browser's own login created
 * it, since nobody else has it. One that was entered may be in use elsewhere.
 * @param isIssued this browser's own login has created the new token
 */
export function adopt(secret: string, token: AclToken, datacenter: string, isIssued = false): void {
  const [issuer = '', issued = ''] = getPreference('issued').split(' ')
  publish(secret, { kind: 'valid', token, datacenter })
  setPreference('token', secret)
  if (issued === secret) return
  setPreference('issued', isIssued ? `${datacenter} ${secret}` : '')
  if (issued === '') return
  revoke(issued, issuer).catch((error) =>
    toast(useTexts.current().previousNotDeleted(reasonOf(error)), { tone: 'critical' }),
  )
}

export function forgetToken(): void {
  known = undefined
  setPreference('token', '')
  setPreference('issued', '')
}

/**
 * Forgets the token at once, and deletes it if a login created it.
 * @throws if that fails; the token then stays valid
 */
export async function logOut(datacenter: string): Promise<void> {
  const secret = getPreference('token')
  const cached = known?.secret === secret ? known.identity : undefined
  forgetToken()
  setPreference('loggedOutAt', String(Date.now()))
  const identity = cached ?? (await identify(secret, datacenter))
  if (identity.kind === 'valid' && identity.token.AuthMethod) await revoke(secret, identity.datacenter)
}

async function revoke(secret: string, datacenter: string): Promise<void> {
  try {
    await agentOf(datacenter).acl.logout({ token: secret })
  } catch (error) {
    if (!isUnknownToken(error)) throw error
  }
}

/** Undefined without a token, and until the servers have responded. */
export function useIdentity(): Identity | undefined {
  const [, rerender] = useState({})
  usePreference('token')
  useLayoutEffect(() => {
    const notify = () => rerender({})
    listeners.add(notify)
    return () => void listeners.delete(notify)
  }, [])
  return known?.secret === getPreference('token') ? known.identity : undefined
}

/** The token in use, if it is valid. */
export function useOwnToken(): AclToken | undefined {
  const identity = useIdentity()
  return identity?.kind === 'valid' ? identity.token : undefined
}

/** Keeps `useIdentity` current. Only the account menu calls it. */
export function useIdentityWatch(datacenter: string): void {
  const secret = usePreference('token')
  const identity = useIdentity()
  const valid = identity?.kind === 'valid' ? identity : undefined
  const connected = useConnected()
  // Only a signal: its error may concern another datacenter, or the connection.
  const home = encodeURIComponent(valid?.datacenter ?? settings.datacenter)
  const { value, failure } = useLive<AclToken>(secret === '' ? undefined : `/v1/acl/token/self?dc=${home}`)
  const [expiryChecks, setExpiryChecks] = useState(0)
  const expiresAt = Date.parse(valid?.token.ExpirationTime ?? '')

  useEffect(() => {
    if (secret === '') return
    let isCurrent = true
    identify(secret, valid?.datacenter ?? datacenter).then(
      (found) => {
        if (!isCurrent || getPreference('token') !== secret) return
        // The leader deletes an expired token, which is then merely unknown.
        const hasExpired = found.kind === 'unknown' && (identity?.kind === 'expired' || expiresAt <= Date.now())
        const isChanged = valid !== undefined && found.kind === 'valid' && found.token.Hash !== valid.token.Hash
        publish(secret, hasExpired ? { kind: 'expired' } : found)
        if (isChanged) refreshPermissions()
      },
      // An outage says nothing about the token.
      () => {},
    )
    return () => {
      isCurrent = false
    }
  }, [secret, datacenter, connected, value?.ModifyIndex, failure, expiryChecks])

  useEffect(() => {
    if (Number.isNaN(expiresAt)) return
    const left = expiresAt - Date.now()
    const timer = setTimeout(
      () => setExpiryChecks(expiryChecks + 1),
      left > 0 ? Math.min(left, DELAY_MS_MAX) : EXPIRED_POLL_MS,
    )
    return () => clearTimeout(timer)
  }, [expiresAt, expiryChecks])
}
