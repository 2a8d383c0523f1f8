/**
 * The API client of the KV pages. Like Consul, the agent redirects a read of the missing key `a//b` to `a/b`. This
 * client reports such a key as missing, so that no page shows or moves another one in its place.
 */
import { type Consul, fetchTransport, type Transport } from '../../../src/api/index.ts'
import { FEATURE_HEADER } from '../../../src/model/features.ts'
import { agentOf } from '../../agent.ts'

/** A key with an empty, `.` or `..` segment. Around the last two, the client escapes the slashes. */
const UNCLEAN_KEY = /\/v1\/kv(\/[^?]*)?(\/\/|%2F)/
/** The key `.` or `..`, which a browser would resolve unless the slash before it is escaped. */
const DOT_KEY = /^([^?]*?\/v1\/kv(?:-restore|-changes)?)\/(\.\.?(?:\?|$))/
/** The status of a redirect that was not followed. */
const OPAQUE = 0
/** Only a read that was handled and found nothing is redirected, so its feature took effect. */
const header = (name: string) => (name === FEATURE_HEADER ? 'kv-history, kv-paging' : null)

const transport: Transport = async (original) => {
  const request = { ...original, url: original.url.replace(DOT_KEY, '$1%2F$2') }
  if (request.method !== 'GET' || !UNCLEAN_KEY.test(request.url)) return fetchTransport(request)
  // Browsers cache a permanent redirect, although the key can be created.
  const options = { ...request, redirect: 'manual', cache: 'no-store' }
  const response = await fetchTransport(options)
  return response.status === OPAQUE ? { status: 404, header, body: new Uint8Array() } : response
}

export const kvAgent = (datacenter: string, onFiltered?: () => void): Consul =>
  agentOf(datacenter, onFiltered, transport)
