/** What a metrics provider implements and returns, as in Consul's UI. */

export interface Stat {
  /** A short abbreviation. */
  label: string
  /** May contain HTML, of which only the text is shown. */
  desc: string
  value: string | number
}

/** A time series. Each point has a value for every label except `Total`, which is their sum. */
export interface Series {
  unitSuffix: string
  /** Description of each label. */
  labels: Record<string, string>
  /** `time` is in milliseconds. */
  data: readonly Readonly<Record<string, number>>[]
}

/** Keyed by upstream or downstream service: `api.default.dc1`. */
export type StatsByName = Record<string, Stat[]>

interface ProviderOptions extends Record<string, unknown> {
  metrics_proxy_enabled: boolean
  /** Like `fetch`, but through the metrics proxy and with the user's token. */
  fetch(path: string, init?: RequestInit): Promise<Response>
}

export interface MetricsProvider {
  /** Throws if the options are unusable. */
  init(options: ProviderOptions): void
  serviceRecentSummarySeries(...about: [...ServiceRef, protocol: string, options: object]): Promise<Series>
  serviceRecentSummaryStats(...about: [...ServiceRef, protocol: string, options: object]): Promise<{ stats: Stat[] }>
  upstreamRecentSummaryStats(...about: [...ServiceRef, options: object]): Promise<{ stats: StatsByName }>
  downstreamRecentSummaryStats(...about: [...ServiceRef, options: object]): Promise<{ stats: StatsByName }>
}

type ServiceRef = [service: string, datacenter: string, namespace: string]
