/** Tells from a member's gossip tags which product and version it runs. `build` has 1.16.4 for every Proconsul. */
import { FEATURE_TAG } from '../features.ts'

/** The gossip tag with Proconsul's own version. It is only for display, and is dropped if the tags would not fit. */
export const RELEASE_TAG = 'proconsul_v'

export interface Release {
  Product: 'Consul' | 'Proconsul'
  /** "" if the tags do not tell. */
  Version: string
}

/** The releases without `RELEASE_TAG`, by their feature level. Client agents before 0.3.0 look like Consul's. */
const EARLIER_RELEASES = new Map([
  ['2', '0.1.0'],
  ['4', '0.2.0'],
  ['6', '0.3.0'],
  ['9', '0.4.0'],
  ['11', '0.5.0'],
])
/** Any member can set any tag, so only the form of a version passes. */
const VERSION = /^\d[\w.-]{0,31}(\+ent)?/

export function releaseOf(tags: Readonly<Record<string, string>>): Release {
  const { [RELEASE_TAG]: own, [FEATURE_TAG]: level, build = '' } = tags
  const versionIn = (text: string) => VERSION.exec(text)?.[0] ?? ''
  if (own !== undefined) return { Product: 'Proconsul', Version: versionIn(own) }
  if (level !== undefined) return { Product: 'Proconsul', Version: EARLIER_RELEASES.get(level) ?? '' }
  return { Product: 'Consul', Version: versionIn(build) }
}

/** Such as "Consul 1.16.4". */
export function releaseName({ Product, Version }: Release): string {
  return `${Product} ${Version}`.trim()
}
