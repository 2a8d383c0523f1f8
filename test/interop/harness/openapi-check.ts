/**
 * Checks every Proconsul response against the OpenAPI description that it serves. Fields of accepted request bodies
 * must be described too, unless they are empty. Consul's responses are not checked, because they omit some fields that
 * Proconsul keeps.
 */
import { openApi } from '../../../src/serve/http/openapi/openapi.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { isZeroValue } from '../../../src/wire/json/unset.ts'
import { makeOpenApiValidator } from '../../support/openapi-responses.ts'
import type { RawResponse } from './raw-http.ts'
import type { Request } from './request-table.ts'

/** Operations that ignore unknown fields. */
const LENIENT = new Set(['PUT /v1/session/create', 'POST /v1/discovery-chain/{service}'])

/** Operations that need ACLs or gossip keys, or can run only once. openapi.test.ts covers them. */
export const ELSEWHERE =
  /^\w+ \/v1\/(acl\/|agent\/(top|denials|conditional-tags|diagnostics|dns|token|reload|restart|monitor|join|leave|connect\/authorize)|connect\/ca\/configuration|coordinate\/update|internal\/(federation-state\/|acl\/|ui\/oidc-|ui\/health-history|rpc\/methods)|catalog\/(renew|monitors)|operator\/(agentless|top|backups|enrollment|federation|replicas|feature|keyring|raft\/peer)|snapshot|openapi|features|callers|drains|failover|history|operator\/(history|notify-test)|(ex|im)ported-services|kv-)/

export class OpenApiChecker {
  readonly #described = makeOpenApiValidator(openApi(ROUTES))
  readonly #violations = new Map<string, string>()
  readonly #covered = new Set<string>()

  check({ method, url, body }: Request, { status, headers, body: response }: RawResponse): void {
    const operation = this.#described.operationOf(method, url)
    if (operation === undefined) return
    if (this.#described.documentsStatus(operation, status)) this.#covered.add(operation)
    const problem = this.#described.responseError({ method, url, status, headers: headers.map(pairOf), body: response })
    if (problem !== undefined) this.#note(`${operation}: ${problem}`, `${method} ${url} ${status}`)
    if (status === 200 && isObject(body) && !LENIENT.has(operation)) {
      for (const name of this.#described.unknownFields(method, url, withoutEmptyFields(String(body)))) {
        // Names with underscores are legacy spellings, which are accepted but not described.
        if (!name.includes('_')) this.#note(`body of ${operation}: ${name} is not described`, String(body))
      }
    }
  }

  #note(problem: string, request: string): void {
    if (!this.#violations.has(problem)) this.#violations.set(problem, request)
  }

  /** The violations, with one example each. */
  violations(): string[] {
    return [...this.#violations].map(([problem, request]) => `${problem}\n  ${request.slice(0, 300)}`)
  }

  /** Operations for which no successful response was seen. */
  uncovered(): string[] {
    return this.#described.operations().filter((operation) => !this.#covered.has(operation))
  }
}

function pairOf(line: string): [string, string] {
  const colon = line.indexOf(': ')
  return [line.slice(0, colon), line.slice(colon + 2)]
}

/** Removes the fields with zero values. */
function withoutEmptyFields(body: string): string {
  return JSON.stringify(JSON.parse(body), (_, value: unknown) => (isZeroValue(value) ? undefined : value)) ?? '{}'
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
