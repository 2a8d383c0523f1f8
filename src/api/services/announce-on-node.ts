/**
 * `announce` without an agent: the service is registered in the catalog with a lease, which is renewed through any of
 * the client's addresses.
 */
import { parseGoDuration } from '../../base/go/duration.ts'
import type { ServiceDefinition } from '../endpoints/agent.ts'
import type { Catalog } from '../endpoints/catalog.ts'
import {
  type Announced,
  type AnnounceOptions,
  checkIdOf,
  DERIVED_ID_DEREGISTER_AFTER,
  endpointOf,
  keepAnnounced,
  type Registration,
  randomInstance,
  TTL_DEFAULT,
} from './announce.ts'
import { deregisterIfKnown, nodeRegistration, requireAddress } from './node-registration.ts'

/** The note travels in the URL, which load balancers limit to about 8 KiB. A character takes up to 9 bytes there. */
const NOTE_CHARS_MAX = 768

export function announceOnNode(
  catalog: Catalog,
  node: string,
  service: ServiceDefinition,
  options: AnnounceOptions,
): Promise<Announced> {
  // No agent cleans up after a crash, and an instance that outlives its deregistration registers again.
  const { ttl = TTL_DEFAULT, deregisterAfter = DERIVED_ID_DEREGISTER_AFTER } = options
  // Unlike an agent, the catalog would accept the check, and every heartbeat would fail without a pause.
  if ((parseGoDuration(ttl) ?? 0) <= 0) throw new RangeError('ttl must be a positive duration, such as "15s"')
  const { Name, Address, Checks = [] } = service
  // Instances on many hosts may share the node, so the ID must tell all addresses apart, also by the place of "::".
  const endpoint = endpointOf({ ...service, Address: Address?.replace('::', ':_:') })
  const id = service.ID || `${Name}-${endpoint || randomInstance()}`
  const CheckID = checkIdOf(id)
  const lease = { CheckID, Name: `${Name} reports`, TTL: ttl, DeregisterCriticalServiceAfter: deregisterAfter }
  let definition: ServiceDefinition = { ...service, ID: id, Checks: [...Checks, lease] }
  let body = nodeRegistration(node, definition)
  const registration: Registration = {
    id,
    async prepare(request) {
      await requireAddress(catalog, node, service, request)
      // A cluster without leases refuses this. It would store the registration, but never remove it.
      await catalog.renew(node, CheckID, { ...request, status: 'critical' })
    },
    register: (request) => catalog.register(body, request),
    async update(status, note, request, registerAgain) {
      const renew = () => catalog.renew(node, CheckID, { ...request, status, note: note.slice(0, NOTE_CHARS_MAX) })
      if (await renew()) return
      await registerAgain()
      if (!(await renew())) throw new Error(`the service was removed at once: check that node "${node}" has no agent`)
    },
    async change(changes, request) {
      const changed = { ...definition, ...changes }
      const changedBody = nodeRegistration(node, changed)
      // Checks that are written again would return to their first status.
      await catalog.register({ ...changedBody, Checks: [] }, request)
      definition = changed
      body = changedBody
    },
    async deregister(request) {
      await deregisterIfKnown(catalog, node, id, request)
    },
  }
  return keepAnnounced(registration, options)
}
