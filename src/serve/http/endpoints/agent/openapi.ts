/** `/v1/openapi.json`, a Proconsul extension that serves the OpenAPI document of the HTTP API. */
import { jsonValue } from '../../../../wire/json/json.ts'
import type { Route } from '../../framework/endpoint.ts'
import { type Handler, jsonCompact } from '../../framework/exchange.ts'

/** Loads and builds the document on the first request: few agents serve it, and it would slow every start. */
export function openApiHandler(routes: () => readonly Route[]): Handler {
  let text: Promise<string> | undefined
  return async (exchange) => {
    text ??= import('../../openapi/openapi.ts').then(({ openApi }) => jsonValue(openApi(routes()), true))
    return jsonCompact(exchange, await text)
  }
}
