/**
 * Features that secure the cluster, and must change nothing that the judges see.
 *
 * With `acl`, every request and agent uses the management token. `encryption` has an effect only on real disks.
 */
import { RECOVERY_TOKEN } from '../driver.ts'
import type { Walk } from '../walk.ts'
import type { Feature } from './feature.ts'

/** @param own replaces the management token as the agent's own tokens */
export function aclSettings(
  { driver: { managementToken: token }, model }: Walk,
  own: object = { agent: token, default: token },
): object {
  const tokens = { initial_management: token, replication: token, agent_recovery: RECOVERY_TOKEN, ...own }
  const acl = { enabled: true, default_policy: 'deny', enable_token_replication: true, tokens }
  return { primary_datacenter: model.primary, acl }
}

export const DEFAULT_DENY: Feature = {
  chance: 0.4,
  isPortable: true,
  prepare: (walk) => walk.plan.features.includes('tokens') || walk.settings.push(() => aclSettings(walk)),
}

export const ENCRYPTION: Feature = {
  chance: 0.3,
  prepare: ({ settings, driver }) => settings.push(() => ({ proconsul: { encryption: { key_file: driver.keyFile } } })),
}
