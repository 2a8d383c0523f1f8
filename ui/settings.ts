/** Settings that the agent embeds in the page. */
export interface Settings {
  version: string
  /** The agent's datacenter. */
  datacenter: string
  /** The agent's node name. */
  node: string
  /** Where config entries and intentions are written. */
  primaryDatacenter: string
  acl: boolean
  /** Whether the agent runs in dev mode. */
  dev: boolean
  /** Set by `consul snapshot serve`. `takenAt` is in Unix milliseconds, or 0 if unknown. */
  snapshot?: { name: string; index: number; takenAt: number }
  /** URL templates of external service dashboards, by name. */
  dashboards: Record<string, string>
  /** Source of proxy metrics; `provider` is "" if there is none. */
  metrics: { provider: string; proxy: boolean; options: Record<string, unknown> }
  /** The operator's script that registers custom metrics providers; "" if there is none. */
  metricsScript: string
  /** Path from the UI root to the API root. */
  root: string
}

export const settings: Settings = JSON.parse(document.querySelector<HTMLMetaElement>('meta[name=proconsul]')!.content)

/** Ends with a slash. A reverse proxy may add a path prefix. */
export const UI_ROOT = new URL(document.baseURI)
/** Without a trailing slash, as the API client expects. */
export const API_ROOT = new URL(settings.root, UI_ROOT).href.replace(/\/+$/, '')
