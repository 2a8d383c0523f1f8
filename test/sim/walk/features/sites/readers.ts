/** Applications at a server and a client agent of each datacenter, and what must hold for any of their reads and watches. */
import type { Instant, Millis } from '../../../../../src/base/text/units.ts'
import { NO_REPLY, type Reply } from '../../driver.ts'
import type { Agent } from '../../model.ts'
import { READ_TIMEOUT_MS } from '../../walk.ts'
import type { Federation, Site } from './federation.ts'

/** Outlasts the default wait of a blocking query. */
const WATCH_TIMEOUT_MS: Millis = 330_000
const REVIEW_MS: Millis = 500
const RETRY_MS: Millis = 1000

export class Reader {
  readonly site: Site
  readonly agent: Agent
  readonly #federation: Federation

  constructor(federation: Federation, site: Site, agent: Agent) {
    this.#federation = federation
    this.site = site
    this.agent = agent
  }

  fail(kind: string, what: string, complaint: string): void {
    this.#federation.walk.fail(kind, `${what} at ${this.agent.id} in ${this.site.name} ${complaint}`)
  }

  /**
   * Only trouble in its own datacenter excuses a failure.
   * @param request returns the answer, or the error as text
   * @returns the answer, if it counts
   */
  async ask<T extends object>(what: string, request: () => Promise<T | string>): Promise<T | undefined> {
    const { site, agent } = this
    const { process } = agent
    const askedAt = this.#federation.walk.now
    if (!this.#counts(askedAt)) return undefined
    const answer = await request()
    if (agent.process !== process || !this.#counts(askedAt)) return undefined
    if (typeof answer !== 'string') return answer
    if (this.#federation.isCalm(site, askedAt)) this.fail('site-no-answer', what, `fails: ${answer}`)
    return undefined
  }

  get<T>(path: string): Promise<T[] | undefined> {
    return this.ask(path, async () => {
      const reply = await this.#federation.walk.send(this.agent, `GET ${path}`, '', { timeoutMs: READ_TIMEOUT_MS })
      return listOf<T>(reply) ?? `${reply.status} ${reply.body}`
    })
  }

  /**
   * Follows a blocking query. Its index must not fall, and must rise with each change, except at a restore.
   * @param judge gets the last answer again and again, so that it notices a missed change
   */
  watch<T>(path: string, textOf: (rows: T[]) => string, judge: (rows: T[]) => void): void {
    const { walk } = this.#federation
    const { site, agent } = this
    let last: { process: Agent['process']; index: number; rows: T[]; at: Instant } | undefined
    const current = () => (last?.process === agent.process ? last : undefined)
    const review = async () => current() && this.#counts(walk.now) && judge(last!.rows)
    let changeIndex = 0
    let abandon = () => {}
    const restart = () => {
      last = undefined
      abandon()
    }
    if (site === this.#federation.sites[0]) walk.watches.push({ restart })
    walk.repeat(REVIEW_MS, review)
    walk.repeat(10, async () => {
      const { process } = agent
      const request = `GET ${path}&index=${current()?.index ?? 0}`
      const reply = await new Promise<Reply>((resolve, reject) => {
        abandon = () => resolve(NO_REPLY)
        walk.send(agent, request, '', { timeoutMs: WATCH_TIMEOUT_MS }).then(resolve, reject)
      })
      const rows = listOf<T>(reply)
      if (rows === undefined || agent.process !== process) return walk.driver.sleep(RETRY_MS)
      const [before, index] = [current(), Number(reply.index)]
      last = { process, index, rows, at: walk.now }
      this.#federation.update()
      if (before === undefined || before.at < Math.max(site.resetUntil, site.tokenlessUntil)) changeIndex = 0
      else {
        const [from, to] = [textOf(before.rows), textOf(rows)]
        // Until its next change, any result may have the index of a restore on one server, and its own on another.
        const indexMin = from !== to ? before.index + 1 : site.resetUntil > 0 ? changeIndex : before.index
        if (index < indexMin)
          this.fail('site-index', path, `goes from [${from}] at index ${before.index} to [${to}] at ${index}`)
        if (from !== to) changeIndex = index
      }
      return review()
    })
  }

  #counts(since: Instant): boolean {
    this.#federation.update()
    return this.#federation.isJudged(this.site, this.agent, since)
  }
}

function listOf<T>({ status, body }: Reply): T[] | undefined {
  if (status === 404) return []
  return status === 200 ? JSON.parse(String(body)) : undefined
}

export function readersOf(federation: Federation, site: Site): Reader[] {
  return [site.servers[0]!, ...(site.client ? [site.client] : [])].map((agent) => new Reader(federation, site, agent))
}
