/** The ways in which an application at another agent looks the database up. */
import type { Agent } from '../../model.ts'
import { ignoreUnanswered } from '../../operator.ts'
import { READ_TIMEOUT_MS, type Walk } from '../../walk.ts'
import { createServiceToken } from '../tokens.ts'

export const SERVICE = 'sql'
/** Has an alias check of the database. */
const DEPENDENT = 'app'
const [NOERROR, NXDOMAIN, RCODE_MASK] = [0, 3, 0xf]

/** @returns whether the answer has the instance, or undefined without an answer */
export type Reader = () => Promise<boolean | undefined>

/** @param tag "" for none. @param isOver ends the blocking query */
export async function readersOf(
  walk: Walk,
  at: Agent,
  tag: string,
  isOver: () => boolean,
): Promise<Record<string, Reader>> {
  const Service = { Service: SERVICE, Tags: tag ? [tag] : [], OnlyPassing: true }
  const query = await walk.create(walk.server, 'POST /v1/query', { Name: walk.model.unique('query'), Service })
  const health = `/v1/health/service/${SERVICE}?passing`
  const tagged = tag ? `${health}&tag=${tag}` : health
  const filter = encodeURIComponent(tag ? `"${tag}" in Service.Tags` : `Service.Service == "${SERVICE}"`)
  return {
    DNS: () => resolves(at, `${tag && `${tag}.`}${SERVICE}.service.consul`),
    'DNS for SRV': () => resolves(at, `_${SERVICE}._${tag || 'tcp'}.service.consul`, 'SRV'),
    // As in Consul, the agent's cache never refreshes the result of a prepared query.
    'DNS for a prepared query': async () =>
      walk.plan.features.includes('dns-cache') ? undefined : resolves(at, `${query}.query.consul`),
    'a prepared query': async () => {
      const result = await walk
        .read<{ Nodes: unknown[] | null }>(at, `/v1/query/${query}/execute`)
        .catch(ignoreUnanswered)
      return result && Boolean(result.Nodes?.length)
    },
    'the health endpoint': () => hasEntries(walk, at, tagged),
    'a filter': () => hasEntries(walk, at, `${health}&filter=${filter}`),
    '?cached': () => hasEntries(walk, at, `${tagged}&cached`),
    'a blocking query': watch(walk, at, tagged, isOver),
  }
}

/** Registers a service whose alias check follows the database. @returns the reader of that service */
export async function addDependent(walk: Walk, at: Agent, host: Agent): Promise<Reader> {
  const token = walk.tokens.size > 0 ? (await createServiceToken(walk, DEPENDENT)).SecretID : undefined
  const Check = { CheckID: DEPENDENT, AliasNode: host.name, AliasService: SERVICE }
  await walk.send(at, 'PUT /v1/agent/service/register', { Name: DEPENDENT, Check }, { token })
  return () => resolves(at, `${DEPENDENT}.service.consul`)
}

/** Call while the dependent service is healthy. @returns the reader of a session that ends with its alias check */
export async function addDependentSession(walk: Walk, at: Agent): Promise<Reader> {
  const id = await walk.create(at, 'PUT /v1/session/create', { Checks: ['serfHealth', DEPENDENT] })
  return () => hasEntries(walk, walk.server, `/v1/session/info/${id}`)
}

export async function removeDependent(walk: Walk, at: Agent): Promise<void> {
  await walk.send(at, `PUT /v1/agent/service/deregister/${DEPENDENT}`)
}

export async function hasEntries(walk: Walk, at: Agent | undefined, path: string): Promise<boolean | undefined> {
  const entries = await walk.list(at, path).catch(ignoreUnanswered)
  return entries && entries.length > 0
}

async function resolves(at: Agent, name: string, type?: 'SRV'): Promise<boolean | undefined> {
  const response = await at.process?.resolve(name, READ_TIMEOUT_MS, type)
  const code = response && response.flags! & RCODE_MASK
  return code === NOERROR || code === NXDOMAIN ? response!.answers!.length > 0 : undefined
}

/** An empty result counts once even if the next has followed, since the application has acted on it. */
function watch(walk: Walk, at: Agent, path: string, isOver: () => boolean): Reader {
  let isShown: boolean | undefined
  let wasEmptied = false
  async function follow(): Promise<void> {
    for (let last = '0'; !isOver(); await walk.driver.sleep(10)) {
      const { status, body, index } = await walk.send(at, `GET ${path}&index=${last}&wait=60s`, '', {
        timeoutMs: 70_000,
      })
      const wasShown = isShown
      isShown = status === 200 ? JSON.parse(String(body)).length > 0 : undefined
      wasEmptied ||= wasShown === true && isShown === false
      last = index ?? '0'
      if (status !== 200) await walk.driver.sleep(1000)
    }
  }
  follow().catch(walk.onError)
  return async () => {
    const result = wasEmptied ? false : isShown
    wasEmptied = false
    return result
  }
}
