/** Live reads of the catalog. They go to the leader, or to any server while there is none. */
import { useLayoutEffect, useMemo, useState } from 'preact/hooks'
import type { HealthHistory, Peering } from '../../../src/api/index.ts'
import { Failures } from '../../../src/api/overview/failures.ts'
import { type Live, useLive } from '../../live.ts'
import { settings } from '../../settings.ts'

type Params = Readonly<Record<string, string | undefined>>

/** The leader's address; "" if there is none. */
export function useLeader(datacenter: string): Live<string> {
  return useLive<string>(`/v1/status/leader?dc=${encodeURIComponent(datacenter)}`)
}

/** @param path after `/v1/`, already escaped; undefined to read nothing */
export function useRead<T>(datacenter: string, path: string | undefined, params: Params = {}): Live<T> {
  const query = new URLSearchParams({ dc: datacenter })
  for (const [name, value] of Object.entries(params)) if (value) query.set(name, value)
  if (useLeader(datacenter).value === '') query.set('stale', '')
  return useLive<T>(path === undefined ? undefined : `/v1/${path}?${query}`)
}

const UNSUPPORTED = /runs a version without|cannot be used yet|can't find (method|service)|must be enabled/
/** Whether an error message says that the servers lack what was asked for. */
export const isUnsupported = (message = ''): boolean => UNSUPPORTED.test(message)
/** Servers may be upgraded while the page is open. */
const RETRY_MS = 300_000
const unsupportedUntil = new Map<string, number>()

export type OptionalLive<T> = Live<T> & { unsupported: boolean }

/** Like `useRead`, for what Consul's servers lack or a setting disables. It then stops asking for a while. */
export function useOptionalRead<T>(datacenter: string, path: string | undefined, params?: Params): OptionalLive<T> {
  const key = `${datacenter}/${path}`
  const isKnown = (unsupportedUntil.get(key) ?? 0) > Date.now()
  const live = useRead<T>(datacenter, isKnown ? undefined : path, params)
  const isNew = isUnsupported(live.failure)
  const [, rerender] = useState({})
  useLayoutEffect(() => {
    if (!isNew) return
    unsupportedUntil.set(key, Date.now() + RETRY_MS)
    rerender({})
  }, [isNew, key])
  return isKnown || isNew ? UNSUPPORTED_READ : { ...live, unsupported: false }
}

const UNSUPPORTED_READ = { value: undefined, missing: false, failure: undefined, unsupported: true }

export function useHealthHistory(datacenter: string, subject?: Params): OptionalLive<HealthHistory<string>> {
  return useOptionalRead(datacenter, 'internal/ui/health-history', subject)
}

/** The failing checks with their times; none while they load, or if the servers keep no history. */
export function useFailures(datacenter: string, subject?: Params): Failures {
  const { value } = useHealthHistory(datacenter, subject)
  return useMemo(() => new Failures(value?.Failing ?? [], value?.Failing.length === value?.FailingCount), [value])
}

/** The peering endpoints ignore `dc`, so only the agent's own datacenter has an answer. */
export const knowsPeerings = (datacenter: string): boolean => datacenter === settings.datacenter

/** The peerings whose stream is down, by name. The health of what they have imported is out of date. */
export function useFailingPeers(datacenter: string, isWanted: boolean): ReadonlyMap<string | undefined, Peering> {
  const { value } = useRead<Peering[]>(datacenter, isWanted && knowsPeerings(datacenter) ? 'peerings' : undefined)
  return useMemo(
    () => new Map(value?.filter(({ State }) => State === 'FAILING').map((each) => [each.Name, each])),
    [value],
  )
}
