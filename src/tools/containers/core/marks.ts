/**
 * What the sync records in the metadata of its instances. It keeps no other state, so that any later run continues from
 * the agent's services alone.
 */
import type { NodeService } from '../../../api/index.ts'

export const META_PREFIX = 'container-'

export interface Marks {
  /** The sync that manages the instance. */
  owner: string
  /** The container's ID. */
  id: string
  /** The port within the container, such as `80/tcp`. */
  port: string
  started: string
  /** The kernel's ID of the boot in which it ran. Empty on systems that have none. */
  boot: string
  /** A digest of the probe's definition, which the agent does not list. Empty without a probe; or `KEPT_PROBE`. */
  probe: string
  /** `true` if another program had registered the instance first; otherwise empty. */
  adopted: string
  /** The cause, `paused` or `health`, that would have made a passing instance critical when it was adopted. */
  tolerated: string
  /** For the agent: see `FORWARDED_META`. Never set together with `adopted`, so there are at most 8 marks. */
  forwarded: string
}

/** The instance has the probe that another program gave it, or none. */
export const KEPT_PROBE = 'kept'

const KEYS: readonly (keyof Marks)[] = [
  'owner',
  'id',
  'port',
  'started',
  'boot',
  'probe',
  'adopted',
  'tolerated',
  'forwarded',
]

export function metaOfMarks(marks: Marks): Record<string, string> {
  return Object.fromEntries(KEYS.filter((key) => marks[key] !== '').map((key) => [META_PREFIX + key, marks[key]]))
}

/** The owner is empty if no sync has registered the service. */
export function marksOf({ Meta }: Pick<NodeService, 'Meta'>): Marks {
  const mark = (key: keyof Marks) => Meta?.[META_PREFIX + key] ?? ''
  return {
    owner: mark('owner'),
    id: mark('id'),
    port: mark('port'),
    started: mark('started'),
    boot: mark('boot'),
    probe: mark('probe'),
    adopted: mark('adopted'),
    tolerated: mark('tolerated'),
    forwarded: mark('forwarded'),
  }
}

/** The check that shows the container's state and `HEALTHCHECK`. */
export const stateCheckId = (serviceId: string): string => `container:${serviceId}`
/** The check that the agent runs. Its ID is that of a service's only check, which registrator's instances have too. */
export const probeCheckId = (serviceId: string): string => `service:${serviceId}`
