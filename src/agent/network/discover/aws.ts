/** Finds EC2 instances or ECS tasks by a tag. Source of the arguments: go-discover's provider/aws. */

import { pushAll } from '../../../base/data/lists.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { messageOf } from '../../../base/message-of.ts'
import { openAws } from '../../../host/aws/index.ts'
import type { Aws } from '../../../host/aws/types.ts'
import { xmlList, xmlText } from '../../../host/aws/xml.ts'
import { allPages } from './api.ts'
import { listAt, stringAt, stringsAt } from './json.ts'
import type { Provider, ProviderArgs, ProviderDeps } from './provider.ts'

/** Where each type of address is in an instance's description. */
const ADDRESS_PATHS = {
  private_v4: ['privateIpAddress'],
  public_v4: ['ipAddress'],
  public_v6: ['networkInterfaceSet', 'item', 'ipv6AddressesSet', 'item', 'ipv6Address'],
}
type AddressType = keyof typeof ADDRESS_PATHS

/** The largest page sizes that the APIs accept. */
const INSTANCES_PER_PAGE = 1000
const ECS_ITEMS_PER_PAGE = 100

export const discoverAws: Provider = async (args, deps) => {
  const { tag_key, tag_value = '', access_key_id, secret_access_key, session_token } = args
  if (!tag_key) throw new Error('tag_key is required')
  const service = choice(args, 'service', ['ec2', 'ecs'], deps)
  const types: AddressType[] = service === 'ecs' ? ['private_v4'] : ['private_v4', 'public_v4', 'public_v6']
  const addressType = choice(args, 'addr_type', types, deps)
  const hasKeys = Boolean(access_key_id && secret_access_key)
  if (!hasKeys && (access_key_id || secret_access_key)) {
    deps.log.warn('discover-aws: ignoring the static credentials: they need both access_key_id and secret_access_key')
  }
  const region = args.region || (await ownRegion(deps))
  deps.log.debug('discover-aws: searching', { service, region, tag_key, tag_value, addr_type: addressType })
  const aws = await openAws(deps, {
    region,
    endpoints: { [service]: args.endpoint },
    ...(hasKeys && { accessKeyId: access_key_id, secretAccessKey: secret_access_key, sessionToken: session_token }),
  })
  if (service === 'ec2') return findInstances(aws, tag_key, tag_value, addressType)
  const clusters = args.ecs_cluster ? [args.ecs_cluster] : await listEcs(aws, 'ListClusters', 'clusterArns', {})
  const found: string[] = []
  for (const cluster of clusters) pushAll(found, await findTasks(aws, cluster, args.ecs_family, tag_key, tag_value))
  return found
}

/** An unknown value selects the first choice, as in go-discover. */
function choice<T extends string>(args: ProviderArgs, name: string, choices: T[], { log }: ProviderDeps): T {
  const given = args[name]
  const chosen = choices.find((each) => each === given) ?? choices[0]!
  if (given && given !== chosen) {
    log.warn(`discover-aws: ${name} ${quoteGo(given)} is not one of ${choices.join(', ')}: using ${chosen}`)
  }
  return chosen
}

/** The metadata takes precedence, since go-discover ignores AWS_REGION. */
async function ownRegion(deps: ProviderDeps): Promise<string> {
  const aws = await openAws(deps)
  try {
    return await aws.metadataRegion()
  } catch (error) {
    const region = await aws.configuredRegion()
    if (region === undefined) throw new Error(`no region is given, and its lookup failed: ${messageOf(error)}`)
    deps.log.info('discover-aws: no region in the metadata, using the configured one', {
      region,
      error: messageOf(error),
    })
    return region
  }
}

function findInstances(aws: Aws, key: string, value: string, addressType: AddressType): Promise<string[]> {
  return allPages(async (cursor) => {
    const page = await aws.query('ec2', 'DescribeInstances', {
      'Filter.1.Name': `tag:${key}`,
      'Filter.1.Value.1': value,
      'Filter.2.Name': 'instance-state-name',
      'Filter.2.Value.1': 'running',
      MaxResults: `${INSTANCES_PER_PAGE}`,
      NextToken: cursor || undefined,
    })
    const addresses = xmlList(page, 'reservationSet', 'item', 'instancesSet', 'item', ...ADDRESS_PATHS[addressType])
    return { found: addresses.map((address) => xmlText(address)).filter(Boolean), next: xmlText(page, 'nextToken') }
  })
}

function listEcs(aws: Aws, action: string, field: string, input: object): Promise<string[]> {
  return allPages(async (cursor) => {
    const page = await aws.json('ecs', action, {
      ...input,
      maxResults: ECS_ITEMS_PER_PAGE,
      nextToken: cursor || undefined,
    })
    return { found: stringsAt(page, field), next: stringAt(page, 'nextToken') }
  })
}

/** ECS cannot filter by tag, so all running tasks are described. */
async function findTasks(aws: Aws, cluster: string, family: string | undefined, key: string, value: string) {
  const arns = await listEcs(aws, 'ListTasks', 'taskArns', {
    cluster,
    family: family || undefined,
    desiredStatus: 'RUNNING',
  })
  const found: string[] = []
  for (let from = 0; from < arns.length; from += ECS_ITEMS_PER_PAGE) {
    const input = { cluster, tasks: arns.slice(from, from + ECS_ITEMS_PER_PAGE), include: ['TAGS'] }
    for (const task of listAt(await aws.json('ecs', 'DescribeTasks', input), 'tasks')) {
      const hasTag = listAt(task, 'tags').some(
        (tag) => stringAt(tag, 'key') === key && stringAt(tag, 'value') === value,
      )
      if (!hasTag || stringAt(task, 'desiredStatus') !== 'RUNNING') continue
      const details = listAt(task, 'attachments').flatMap((attachment) => listAt(attachment, 'details'))
      const address = stringAt(
        details.find((detail) => stringAt(detail, 'name') === 'privateIPv4Address'),
        'value',
      )
      if (address !== '') found.push(address)
    }
  }
  return found
}
