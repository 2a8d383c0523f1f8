/** Decides from a member's tags whether it supports a feature of later Consul versions (model/features.ts). */
import { FEATURE_TAG, FEATURES, type Feature, type FeatureInfo, PREVIOUS_LEVEL } from '../../model/features.ts'
import { LOG_TAG } from './log-format.ts'
import { isServer } from './pools.ts'
import type { SerfMember } from './roster.ts'

export type TaggedMember = Pick<SerfMember, 'name' | 'tags' | 'status'>

/** Serf's status of a member that has left. */
const LEFT = 3

/** The first server without the feature, of the members as the HTTP API lists them. */
export function serverLacking(
  members: readonly { Name: string; Tags: Record<string, string>; Status: number }[],
  feature: Feature,
): TaggedMember | undefined {
  return members
    .map(
      ({ Name, Tags, Status }): TaggedMember => ({
        name: Name,
        tags: Tags,
        status: Status === LEFT ? 'left' : 'alive',
      }),
    )
    .find((member) => lacksFeature(member, feature))
}

/** Whether the member is a server without the feature. Failed servers count, since they may come back. */
export function lacksFeature({ tags, status }: TaggedMember, feature: Feature): boolean {
  if (status === 'left' || !isServer(tags)) return false
  const { level, consul, isUngated }: FeatureInfo = FEATURES[feature]
  if (isUngated) return false
  if (tags[LOG_TAG] !== undefined) return !hasFeatureLevel({ tags }, level)
  if (consul === undefined) return true
  const [major = 0, minor = 0] = (tags.build ?? '').split('.').map(Number)
  return !(major > consul[0] || (major === consul[0] && minor >= consul[1]))
}

/**
 * Whether the member is a client agent that would configure proxies without the feature. Consul's of any version would,
 * since our streams do not carry the later fields of config entries.
 */
export function lacksProxyFeature({ tags, status }: TaggedMember, feature: Feature): boolean {
  const { level, configuresProxies }: FeatureInfo = FEATURES[feature]
  return configuresProxies === true && status === 'alive' && !isServer(tags) && !hasFeatureLevel({ tags }, level)
}

/** Without a level: whether it runs the previous release or a later one, and neither Consul nor an outdated release. */
export function hasFeatureLevel({ tags }: Pick<TaggedMember, 'tags'>, level = PREVIOUS_LEVEL): boolean {
  return Number(tags[FEATURE_TAG]) >= level
}

/** The product that a server runs, for messages. */
export function productOf({ tags }: TaggedMember): string {
  if (tags[LOG_TAG] !== undefined) return 'an earlier release of Proconsul'
  return `Consul ${/^[\d.]*/.exec(tags.build ?? '')![0]}`
}

/** @param agent undefined if the caller may not learn its name */
export function unsupportedByProxiesMessage(feature: Feature, agent: TaggedMember | undefined): string {
  const which = agent === undefined ? 'a client agent' : `the client agent "${agent.name}"`
  return `${FEATURES[feature].title} cannot be used yet: ${which} runs Consul or an earlier release of Proconsul, so its proxies would ignore them. Upgrade it to this release of Proconsul`
}

/** @param server undefined if the caller may not learn its name */
export function unsupportedMessage(feature: Feature, server: TaggedMember | undefined): string {
  const { title, consul }: FeatureInfo = FEATURES[feature]
  const which =
    server === undefined ? 'a server runs an older version' : `server "${server.name}" runs ${productOf(server)}`
  const orConsul = consul === undefined ? '' : ` or to Consul ${consul.join('.')}`
  return `${title} cannot be used yet: ${which}, which would drop or ignore them. Upgrade it to this release of Proconsul${orConsul}, or remove it with "consul force-leave" if it is gone`
}
