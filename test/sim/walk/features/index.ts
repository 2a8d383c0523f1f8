/** The features, by their names in plans. */
import type { Plan } from '../plan.ts'
import { STEPS } from '../steps/index.ts'
import type { Steps } from '../steps/step.ts'
import { DATABASE } from './database/index.ts'
import { DNS_CACHE } from './dns-cache.ts'
import { DRAINS } from './drains.ts'
import { ENROLLED } from './enrolled.ts'
import type { Feature } from './feature.ts'
import { KV_HISTORY } from './kv-history.ts'
import { LEASES } from './leases.ts'
import { NEIGHBOUR } from './neighbour.ts'
import { NOTIFICATIONS } from './notifications.ts'
import { ROLES_FEATURE } from './roles.ts'
import { SECOND_DATACENTER } from './second-datacenter.ts'
import { DEFAULT_DENY, ENCRYPTION } from './security.ts'
import { SITES, THIRD_DATACENTER } from './sites/index.ts'
import { LEAST_PRIVILEGE } from './tokens.ts'
import { startingOn } from './versions.ts'

export const FEATURES: Record<string, Feature> = {
  acl: DEFAULT_DENY,
  dc2: SECOND_DATACENTER,
  drains: DRAINS,
  leases: LEASES,
  'kv-history': KV_HISTORY,
  'dns-cache': DNS_CACHE,
  encryption: ENCRYPTION,
  enrolled: ENROLLED,
  previous: startingOn('previous', /[24]$/),
  'all-previous': startingOn('previous', /./),
  consul: startingOn('consul', /s3|c[23]/),
  'all-consul': startingOn('consul', /./),
  neighbour: NEIGHBOUR,
  notifications: NOTIFICATIONS,
  roles: ROLES_FEATURE,
  tokens: LEAST_PRIVILEGE,
  database: DATABASE,
  sites: SITES,
  dc3: THIRD_DATACENTER,
}

export function featuresOf({ features }: Pick<Plan, 'features'>): Feature[] {
  const unknown = features.find((name) => !Object.hasOwn(FEATURES, name))
  if (unknown !== undefined) throw new Error(`the feature "${unknown}" is none of ${Object.keys(FEATURES).join(', ')}`)
  return features.map((name) => FEATURES[name]!)
}

export function stepsOf(plan: Pick<Plan, 'features'>): Steps {
  return Object.assign({}, STEPS, ...featuresOf(plan).map(({ steps }) => steps))
}
