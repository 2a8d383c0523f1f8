/** Features that secure the cluster, and must change nothing that the judges see. */
import { RECOVERY_TOKEN } from '../driver.ts'
import type { Feature } from './feature.ts'

export const DEFAULT_DENY: Feature = {
  chance: 0.5,
  prepare({ settings, driver: { managementToken: token } }) {
    const tokens = {
      initial_management: token,
      agent: token,
      default: token,
      replication: token,
      agent_recovery: RECOVERY_TOKEN,
    }
    const acl = { enabled: true, default_policy: 'deny', enable_token_replication: true, tokens }
    settings.push(() => ({ primary_datacenter: 'dc1', acl }))
  },
}

export const ENCRYPTION: Feature = {
  chance: 0.3,
  prepare: ({ settings, driver }) => settings.push(() => ({ proconsul: { encryption: { key_file: driver.keyFile } } })),
}
