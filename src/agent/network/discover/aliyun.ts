/** `provider=aliyun`: the private addresses of the running Alibaba Cloud ECS instances with a tag. */
import { aliyunCredentials } from './aliyun-credentials.ts'
import { signedRequest } from './aliyun-request.ts'
import { allPages, requestJson, withScheme } from './api.ts'
import { listAt, stringAt, stringsAt } from './json.ts'
import type { Provider } from './provider.ts'

export const discoverAliyun: Provider = async (args, deps) => {
  const { region = '' } = args
  // It becomes part of a host name.
  if (!/^[a-z0-9-]+$/.test(region)) throw new Error('region must be set to a region ID, such as cn-hangzhou')
  const endpoint = withScheme(args.endpoint || deps.env.ECS_ENDPOINT || `ecs.${region}.aliyuncs.com`, 'https')
  const credentials = await aliyunCredentials(args, deps)
  const filter = { RegionId: region, Status: 'Running', 'Tag.1.Key': args.tag_key, 'Tag.1.Value': args.tag_value }
  return allPages(async (NextToken) => {
    const query = { ...filter, MaxResults: '100', NextToken }
    const call = { endpoint, action: 'DescribeInstances', version: '2014-05-26', query }
    const page = await requestJson(() => signedRequest(call, credentials, deps.host), deps)
    return { found: listAt(page, 'Instances', 'Instance').flatMap(addressesOf), next: stringAt(page, 'NextToken') }
  })
}

function addressesOf(instance: unknown): string[] {
  return stringAt(instance, 'InstanceNetworkType') === 'classic'
    ? stringsAt(instance, 'InnerIpAddress', 'IpAddress')
    : stringsAt(instance, 'VpcAttributes', 'PrivateIpAddress', 'IpAddress')
}
