/**
 * Every answer of ours held against the description that it serves. Fields of bodies that were taken must be described too,
 * unless they say nothing. The real one need not answer as described: it leaves out some of what ours still says.
 */
import { openApi } from '../../../src/serve/http/openapi/openapi.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { saysNothing } from '../../../src/wire/json/unset.ts'
import { describedBy } from '../../support/openapi-responses.ts'
import type { RawAnswer } from './raw-http.ts'
import type { Request } from './request-table.ts'

/** They pass over what they do not know. */
const LENIENT = new Set(['PUT /v1/session/create', 'POST /v1/discovery-chain/{service}'])

/** What agents answer only with ACLs, keys of gossip, or once: tried in openapi.test.ts. */
export const ELSEWHERE =
  /^\w+ \/v1\/(acl\/|agent\/(token|reload|monitor|join|leave|connect\/authorize)|connect\/ca\/configuration|coordinate\/update|internal\/(federation-state\/|acl\/)|operator\/(keyring|raft\/peer)|snapshot|openapi)/

export class DescribedAnswers {
  readonly #described = describedBy(openApi(ROUTES))
  readonly #faults = new Map<string, string>()
  readonly #answered = new Set<string>()

  hear({ method, url, body }: Request, { status, headers, body: answer }: RawAnswer): void {
    const operation = this.#described.operationOf(method, url)
    if (operation === undefined) return
    if (this.#described.tells(operation, status)) this.#answered.add(operation)
    const fault = this.#described.answerFault({ method, url, status, headers: headers.map(pairOf), body: answer })
    if (fault !== undefined) this.#note(`${operation}: ${fault}`, `${method} ${url} ${status}`)
    if (status === 200 && isObject(body) && !LENIENT.has(operation)) {
      for (const name of this.#described.unknownIn(method, url, meant(String(body)))) {
        // Those with a line between the words are the older spellings, which are taken and not described.
        if (!name.includes('_')) this.#note(`body of ${operation}: ${name} is not described`, String(body))
      }
    }
  }

  #note(fault: string, request: string): void {
    if (!this.#faults.has(fault)) this.#faults.set(fault, request)
  }

  /** One example for each fault. */
  faults(): string[] {
    return [...this.#faults].map(([fault, request]) => `${fault}\n  ${request.slice(0, 300)}`)
  }

  /** Operations of which no answer was heard that is no mistake. */
  unanswered(): string[] {
    return this.#described.operations().filter((operation) => !this.#answered.has(operation))
  }
}

function pairOf(line: string): [string, string] {
  const colon = line.indexOf(': ')
  return [line.slice(0, colon), line.slice(colon + 2)]
}

/** Without the fields that say nothing. */
function meant(body: string): string {
  return JSON.stringify(JSON.parse(body), (_, value: unknown) => (saysNothing(value) ? undefined : value)) ?? '{}'
}

function isObject(body: Request['body']): boolean {
  if (typeof body !== 'string' || !body.startsWith('{')) return false
  try {
    JSON.parse(body)
    return true
  } catch {
    return false
  }
}
