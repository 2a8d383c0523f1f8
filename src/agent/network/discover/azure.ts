/** `provider=azure`: the private addresses of network interfaces with a tag, or of those of a scale set. */
import { allPages, percentEncode, requestJson, urlOf } from './api.ts'
import { azureCloud, azureToken } from './azure-credentials.ts'
import { listAt, stringAt } from './json.ts'
import type { Provider, ProviderArgs } from './provider.ts'

/** The API has no filter and no page size. */
const PAGE_BYTES_MAX = 16 << 20

export const discoverAzure: Provider = async (args, deps) => {
  const subscription = args.subscription_id || deps.env.ARM_SUBSCRIPTION_ID
  if (!subscription) throw new Error('subscription_id or ARM_SUBSCRIPTION_ID must be set')
  const { path, version } = listingOf(args)
  const cloud = azureCloud(args, deps)
  const first = urlOf(cloud.api, `/subscriptions/${percentEncode(subscription)}${path}`, { 'api-version': version })
  const headers = { Authorization: `Bearer ${await azureToken(args, cloud, deps)}` }
  return allPages(async (nextLink) => {
    if (nextLink !== '' && (!URL.canParse(nextLink) || new URL(nextLink).origin !== new URL(first).origin)) {
      throw new Error('refusing to send the access token to a nextLink on another server')
    }
    const page = await requestJson({ url: nextLink || first, headers, bodyBytesMax: PAGE_BYTES_MAX }, deps)
    const found = listAt(page, 'value')
      .filter((nic) => !args.tag_name || stringAt(nic, 'tags', args.tag_name) === args.tag_value)
      .flatMap((nic) => listAt(nic, 'properties', 'ipConfigurations'))
      .map((configuration) => stringAt(configuration, 'properties', 'privateIPAddress'))
    return { found: found.filter((address) => address !== ''), next: stringAt(page, 'nextLink') }
  })
}

function listingOf({ tag_name, tag_value, resource_group, vm_scale_set }: ProviderArgs) {
  if (tag_name && tag_value && !resource_group && !vm_scale_set) {
    return { path: '/providers/Microsoft.Network/networkInterfaces', version: '2023-09-01' }
  }
  if (resource_group && vm_scale_set && !tag_name && !tag_value) {
    const scaleSet = `providers/Microsoft.Compute/virtualMachineScaleSets/${percentEncode(vm_scale_set)}`
    const path = `/resourceGroups/${percentEncode(resource_group)}/${scaleSet}/networkInterfaces`
    return { path, version: '2018-10-01' }
  }
  throw new Error('set either tag_name and tag_value, or resource_group and vm_scale_set')
}
