/** Polls the metrics of a service and of its upstreams and downstreams while the page is visible. */
import { useEffect, useState } from 'preact/hooks'
import { reasonOf } from '../agent.ts'
import { usePreference } from '../session.ts'
import { hasMetrics, metricsProvider } from './provider.ts'
import type { Series, Stat, StatsByName } from './types.ts'

export interface ServiceMetrics {
  series: Series
  stats: Stat[]
  upstreams: StatsByName
  downstreams: StatsByName
}

const POLL_MS = 10_000
/** The only namespace. */
const NAMESPACE = 'default'

/** @param protocol undefined until it is known */
export function useServiceMetrics(
  service: string,
  datacenter: string,
  protocol: string | undefined,
): { metrics?: ServiceMetrics; failure?: string } {
  const [found, setFound] = useState<{ metrics?: ServiceMetrics; failure?: string }>({})
  const token = usePreference('token')
  useEffect(() => {
    setFound({})
    if (!hasMetrics || protocol === undefined) return
    let timer: ReturnType<typeof setTimeout> | undefined
    let current = true
    const poll = async () => {
      try {
        if (!document.hidden) {
          const metrics = await fetchMetrics(service, datacenter, protocol)
          if (current) setFound({ metrics })
        }
      } catch (error) {
        if (current) setFound((before) => ({ ...before, failure: reasonOf(error) }))
      }
      if (current) timer = setTimeout(poll, POLL_MS)
    }
    void poll()
    return () => {
      current = false
      clearTimeout(timer)
    }
  }, [service, datacenter, protocol, token])
  return found
}

async function fetchMetrics(service: string, datacenter: string, protocol: string): Promise<ServiceMetrics> {
  const provider = await metricsProvider()
  const [series, { stats }, upstreams, downstreams] = await Promise.all([
    provider.serviceRecentSummarySeries(service, datacenter, NAMESPACE, protocol, {}),
    provider.serviceRecentSummaryStats(service, datacenter, NAMESPACE, protocol, {}),
    provider.upstreamRecentSummaryStats(service, datacenter, NAMESPACE, {}),
    provider.downstreamRecentSummaryStats(service, datacenter, NAMESPACE, {}),
  ])
  return { series, stats, upstreams: upstreams.stats, downstreams: downstreams.stats }
}
