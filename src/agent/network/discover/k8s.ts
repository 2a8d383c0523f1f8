/** `provider=k8s`: the addresses of the ready pods that match a selector. */
import { parseGoBool } from '../../../base/go/flags.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import { allPages, percentEncode, requestJson, urlOf } from './api.ts'
import { fieldAt, listAt, stringAt } from './json.ts'
import { kubernetesApi } from './k8s-credentials.ts'
import type { Provider } from './provider.ts'

const PORT_ANNOTATION = 'consul.hashicorp.com/auto-join-port'
const PORT_MAX = 65_535
/** A pod takes 10 to 20 kB, so that a page is parsed within a few milliseconds. */
const PAGE_SIZE = '50'

export const discoverK8s: Provider = async (args, deps) => {
  const hostNetwork = parseGoBool(args.host_network || 'false')
  if (hostNetwork === undefined) throw new Error('host_network must be true or false')
  const api = await kubernetesApi(args, deps)
  const path = `/api/v1/namespaces/${percentEncode(args.namespace || 'default')}/pods`
  const query = { labelSelector: args.label_selector, fieldSelector: args.field_selector, limit: PAGE_SIZE }
  return allPages(async (cursor) => {
    const page = await requestJson({ ...api, url: urlOf(api.url, path, { ...query, continue: cursor }) }, deps)
    const found = listAt(page, 'items').flatMap((pod) => {
      const { address, reason } = addressOf(pod, hostNetwork)
      if (address !== undefined) return [address]
      deps.log.debug('discover-k8s: ignoring pod', { pod: stringAt(pod, 'metadata', 'name'), reason })
      return []
    })
    return { found, next: stringAt(page, 'metadata', 'continue') }
  })
}

function addressOf(pod: unknown, hostNetwork: boolean): { address?: string; reason?: string } {
  if (stringAt(pod, 'status', 'phase') !== 'Running') return { reason: 'not running' }
  const ready = listAt(pod, 'status', 'conditions').find((condition) => stringAt(condition, 'type') === 'Ready')
  if (ready !== undefined && stringAt(ready, 'status') !== 'True') return { reason: 'not ready' }
  const ip = stringAt(pod, 'status', hostNetwork ? 'hostIP' : 'podIP')
  if (ip === '') return { reason: 'no IP address' }
  const annotation = stringAt(pod, 'metadata', 'annotations', PORT_ANNOTATION)
  if (annotation === '') return { address: ip }
  const named = listAt(pod, 'spec', 'containers')
    .flatMap((container) => listAt(container, 'ports'))
    .filter((port) => stringAt(port, 'name') === annotation)
    .map((port) => fieldAt(port, hostNetwork ? 'hostPort' : 'containerPort'))
  const port = [...named, annotation].map(Number).find((each) => Number.isInteger(each) && each > 0 && each <= PORT_MAX)
  return port === undefined ? { reason: `no port for ${PORT_ANNOTATION}` } : { address: joinHostPort(ip, port) }
}
