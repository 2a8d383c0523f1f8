/** The peerings of the agent's datacenter, with the current status of their streams. */
import { useEffect, useState } from 'preact/hooks'
import type { Peering } from '../../../src/api/index.ts'
import { agentOf } from '../../agent.ts'
import { type Live, useLive } from '../../live.ts'
import { settings } from '../../settings.ts'

const POLL_MS = 3000

/** A change of state wakes the live read. Heartbeats and the lists of services do not, so they are polled. */
export function usePeerings(): Live<Peering[]> {
  const live = useLive<Peering[]>('/v1/peerings')
  const { value } = live
  const [polled, setPolled] = useState<{ after: Peering[]; value: Peering[] }>()
  useEffect(() => {
    if (!value?.length) return
    const stop = new AbortController()
    const poll = async () => {
      try {
        if (!document.hidden) {
          const found = await agentOf(settings.datacenter).peering.list({ signal: stop.signal })
          if (!stop.signal.aborted) setPolled({ after: value, value: found })
        }
      } catch {
        // The live read reports failures.
      }
      if (!stop.signal.aborted) timer = setTimeout(poll, POLL_MS)
    }
    let timer = setTimeout(poll, POLL_MS)
    return () => {
      stop.abort()
      clearTimeout(timer)
    }
  }, [value])
  return polled !== undefined && polled.after === value ? { ...live, value: polled.value } : live
}
