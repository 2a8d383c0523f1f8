/** Decides for every page whether its data may be out of date, and says why and how old it is. */
import { useRef } from 'preact/hooks'
import { Notice, RelativeTime, useCommonTexts } from '../components/kit/index.ts'
import { useConnected, useLive, useOldestFailed } from '../live.ts'
import { useFailingPeers, useLeader } from '../pages/catalog/reads.ts'
import type { Route } from '../router.ts'
import { useTexts } from './texts.ts'

export interface Staleness {
  tone: 'warning' | 'critical'
  text: string
  /** The agent's error message. */
  reason?: string | undefined
  /** When the data was last known to be current. */
  currentAt: number | string | undefined
}

/** @returns the most fundamental cause, or undefined if the page is current */
export function useStaleness({ datacenter, query }: Route): Staleness | undefined {
  const texts = useTexts()
  const isConnected = useConnected()
  // It needs no permission, and is polled: a blocking query may wait for minutes on a server that is gone.
  const leader = useLeader(datacenter)
  const leaderLostAt = useLeaderLostAt(datacenter, leader.value)
  const datacenters = useLive<string[]>('/v1/catalog/datacenters')
  const failed = useOldestFailed()
  const peer = query.get('peer') ?? ''
  const peering = useFailingPeers(datacenter, peer !== '').get(peer)

  if (!isConnected) return { tone: 'warning', text: texts.offline, currentAt: leaderLostAt ?? leader.currentAt }
  if (leader.failure !== undefined && !leader.forbidden) {
    const isUnknown = datacenters.failure === undefined && datacenters.value?.includes(datacenter) === false
    const text = (isUnknown ? texts.unknownDatacenter : texts.unreachable)(datacenter)
    return { tone: 'critical', text, reason: leader.failure, currentAt: leaderLostAt ?? leader.currentAt }
  }
  if (leader.value === '') return { tone: 'warning', text: texts.noLeader, currentAt: leaderLostAt }
  if (failed) return { tone: 'warning', text: texts.notUpdated, reason: failed.failure, currentAt: failed.currentAt }
  if (peering === undefined) return undefined
  return { tone: 'warning', text: texts.peerFailing(peer), currentAt: peering.StreamStatus?.FailingSince ?? undefined }
}

/** @returns undefined if there is a leader, or if this page has not seen one */
function useLeaderLostAt(datacenter: string, leader: string | undefined): number | undefined {
  const seen = useRef<{ datacenter: string; lostAt?: number } | undefined>(undefined)
  if (leader) seen.current = { datacenter }
  else if (leader === undefined || seen.current?.datacenter !== datacenter) seen.current = undefined
  else seen.current.lostAt ??= Date.now()
  return seen.current?.lostAt
}

export function StalenessNotice({ tone, text, reason, currentAt }: Staleness) {
  const texts = useCommonTexts()
  return (
    <div class="staleness">
      <Notice tone={tone}>
        {text}{' '}
        {currentAt !== undefined && (
          // A screen reader must not announce every second.
          <strong aria-live="off">
            {texts.lastUpdate} <RelativeTime time={currentAt} />
          </strong>
        )}
        {reason && <p class="small">{reason}</p>}
      </Notice>
    </div>
  )
}
