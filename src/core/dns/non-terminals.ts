/**
 * Empty non-terminals: names without records that have names below them. NXDOMAIN would deny those too (RFC 8020), and
 * resolvers that minimize their queries (RFC 9156) would stop there. Only what the token may read counts.
 */
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { failsOpen, isHealthy, policyFor } from '../../model/catalog/selection.ts'
import { TYPE } from './message.ts'
import { type Form, parseForm } from './name.ts'
import { healthArgs } from './service.ts'
import { callWithMaxStale, type Resolution, rcodeOfError, type Task } from './task.ts'
import { selectionFor } from './zone.ts'

type ServiceForm = Form & { kind: 'service' }

/**
 * Whether a name that a lookup has not found exists nevertheless. `nodeLookup` decides that for nodes itself.
 * @param below the name without the domain, lower case
 */
export function* isNonTerminal(task: Task, below: string): Resolution<boolean> {
  const { type } = task.query.question
  if (isProtocolName(below)) return true
  const form = parseForm(below, type)
  if (form.kind === 'service') return form.tag !== '' && (yield* hasNames(task, form, `.${form.tag}`))
  // `_web._tcp.consul` has SRV records only.
  const srv = form.kind === 'invalid' ? parseForm(below, TYPE.SRV) : form
  return srv.kind === 'service' && (yield* hasNames(task, srv, undefined))
}

/** Whether `_NAME` in front of it makes a name of RFC 2782. Its form alone decides, since any service or query may follow. */
function isProtocolName(below: string): boolean {
  if (!below.startsWith('_')) return false
  const child = parseForm(`_x.${below}`, TYPE.SRV)
  return child.kind === 'service' ? child.service === 'x' : child.kind === 'query' && child.target === 'x'
}

/** @param suffix the end of the tags that count; undefined for the form's own tag */
function* hasNames(task: Task, form: ServiceForm, suffix: string | undefined): Resolution<boolean> {
  const { zone } = task
  const { service, tag, port } = form
  const args = healthArgs(zone, service, suffix === undefined ? { tag } : {}, form.datacenter)
  let instances: CheckServiceNode[]
  try {
    instances = (yield* callWithMaxStale(task, 'Health.ServiceNodes', args)).Nodes ?? []
  } catch (error) {
    // The name's own lookup has had an answer, which stands.
    rcodeOfError(error)
    return false
  }
  const countsAll = failsOpen(policyFor(selectionFor(zone, TYPE.SRV), service))
  return yield* someInstance(instances, (instance) => {
    const { Tags, Ports } = instance.Service
    if (port !== undefined && !Ports?.some(({ Name }) => Name.toLowerCase() === port)) return false
    // `port.web.service` is above `http.port.web.service`.
    const isAbovePort = tag === 'port' && Boolean(Ports?.length)
    const isBelow = suffix === undefined || isAbovePort || Tags?.some((own) => own.toLowerCase().endsWith(suffix))
    return isBelow === true && (countsAll || isHealthy(instance, zone))
  })
}

function* someInstance(instances: CheckServiceNode[], test: (instance: CheckServiceNode) => boolean): Slices<boolean> {
  const slice = new SliceCounter()
  for (const instance of instances) {
    if (test(instance)) return true
    if (slice.full()) yield
  }
  return false
}
