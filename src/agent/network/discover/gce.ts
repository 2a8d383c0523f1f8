/** `provider=gce`: the private addresses of Compute Engine instances with a network tag or a label. */

import { pushAll } from '../../../base/data/lists.ts'
import { messageOf } from '../../../base/message-of.ts'
import { allPages, percentEncode, requestJson, urlOf } from './api.ts'
import { googleToken, metadataProject } from './gce-credentials.ts'
import { listAt, stringAt, stringsAt } from './json.ts'
import type { Provider, ProviderArgs } from './provider.ts'

const ENDPOINT = 'https://compute.googleapis.com/compute/v1/'
/** Zones that are listed at once. There are over a hundred. */
const CONCURRENCY = 8
/** Partial responses: an instance's other fields are large, and its metadata may hold secrets. */
const INSTANCE_FIELDS = 'nextPageToken,items(status,labels,tags/items,networkInterfaces/networkIP)'
/** Such instances keep their address, but joining them would only time out. */
const DOWN = new Set(['STOPPING', 'STOPPED', 'SUSPENDING', 'SUSPENDED', 'TERMINATED'])

export const discoverGce: Provider = async (args, deps) => {
  if (!args.label_key !== !args.label_value) throw new Error('label_key and label_value must be set together')
  if (!args.tag_value && !args.label_key) throw new Error('tag_value, or label_key and label_value, must be set')
  const project = args.project_name || (await metadataProject(deps))
  const headers = { Authorization: `Bearer ${await googleToken(args.credentials_file, deps)}` }
  const endpoint = deps.env.CLOUDSDK_API_ENDPOINT_OVERRIDES_COMPUTE || ENDPOINT

  const list = (path: string, query: Record<string, string | undefined>, pick: (item: unknown) => string[]) =>
    allPages(async (pageToken) => {
      const url = urlOf(endpoint, `/projects/${percentEncode(project)}${path}`, { ...query, pageToken })
      const page = await requestJson({ url, headers, isTransient: isRateLimited }, deps)
      return { found: listAt(page, 'items').flatMap(pick), next: stringAt(page, 'nextPageToken') }
    })

  const filter = args.zone_pattern && `name eq ${args.zone_pattern}`
  const zones = await list('/zones', { filter, fields: 'nextPageToken,items/name' }, (zone) => [stringAt(zone, 'name')])
  if (zones.length === 0) throw new Error(`no zone of project ${project} matches zone_pattern`)

  const found: string[] = []
  const failures: { zone: string; error: unknown }[] = []
  const queue = zones.values()
  async function listZones(): Promise<void> {
    for (const zone of queue) {
      deps.signal.throwIfAborted()
      await list(`/zones/${percentEncode(zone)}/instances`, { fields: INSTANCE_FIELDS }, (item) =>
        addressOf(item, args),
      )
        .then((addresses) => pushAll(found, addresses))
        .catch((error: unknown) => failures.push({ zone, error }))
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, listZones))
  deps.signal.throwIfAborted()
  // An outage of one zone must not hide the servers in the others.
  const [failure] = failures
  if (failure !== undefined && found.length === 0) throw new Error(`zone ${failure.zone}: ${messageOf(failure.error)}`)
  if (failure !== undefined) {
    deps.log.warn('discover-gce: failed to list instances', { zones: failures.map(({ zone }) => zone).join(' ') })
  }
  return found
}

function addressOf(instance: unknown, { tag_value, label_key, label_value }: ProviderArgs): string[] {
  if (DOWN.has(stringAt(instance, 'status'))) return []
  if (tag_value && !stringsAt(instance, 'tags', 'items').includes(tag_value)) return []
  if (label_key && stringAt(instance, 'labels', label_key) !== label_value) return []
  const address = stringAt(listAt(instance, 'networkInterfaces')[0], 'networkIP')
  return address === '' ? [] : [address]
}

/** Compute Engine throttles with status 403. */
function isRateLimited(_: number, body: unknown): boolean {
  return listAt(body, 'error', 'errors').some((error) =>
    /^(?:userR|r)ateLimitExceeded$/.test(stringAt(error, 'reason')),
  )
}
