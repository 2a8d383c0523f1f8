/** Tells from a member's gossip tags which product and version it runs. `build` has 1.16.4 for every Proconsul. */
import { FEATURE_TAG, PREVIOUS_LEVEL } from '../features.ts'

/** The gossip tag with Proconsul's own version. It is only for display, and is dropped if the tags would not fit. */
export const RELEASE_TAG = 'proconsul_v'

type Tags = Readonly<Record<string, string>>

export interface Release {
  Product: 'Consul' | 'Proconsul'
  /** "" if the tags do not tell. */
  Version: string
}

/** Any member can set any tag, so only the form of a version passes. */
const VERSION = /^\d[\w.-]{0,31}(\+ent)?/

/** The earliest servers have only the tag of their log's format (core/gossip/log-format.ts). */
const isProconsul = (tags: Tags) => tags[FEATURE_TAG] !== undefined || tags.proconsul !== undefined

export function releaseOf(tags: Tags): Release {
  const { [RELEASE_TAG]: own, build = '' } = tags
  const versionIn = (text: string) => VERSION.exec(text)?.[0] ?? ''
  if (own !== undefined || isProconsul(tags)) return { Product: 'Proconsul', Version: versionIn(own ?? '') }
  return { Product: 'Consul', Version: versionIn(build) }
}

/** Such as "Consul 1.16.4". */
export function releaseName({ Product, Version }: Release): string {
  return `${Product} ${Version}`.trim()
}

/** A rolling upgrade starts from this release, and a rollback leads to it. Its feature level is `PREVIOUS_LEVEL`. */
export const PREVIOUS_VERSION = '0.7.0'

export const OUTDATED_REMEDY = `Upgrade every older agent to ${PREVIOUS_VERSION} first, or stop all agents and start them with this version: see "consul help guides/upgrade from-an-older-release"`

/** Whether a member runs a release before the previous one. */
export function isOutdated(tags: Tags): boolean {
  return isProconsul(tags) && !(Number(tags[FEATURE_TAG]) >= PREVIOUS_LEVEL)
}

/** The same for the version that an agent reports, such as "0.6.0". */
export function isOutdatedVersion(version: string | undefined): boolean {
  const rankOf = (text: string) => text.split('.', 2).reduce((rank, part) => rank * 1000 + Number(part), 0)
  return Boolean(version) && rankOf(version!) < rankOf(PREVIOUS_VERSION)
}
