/** A fake Prometheus that responds to the web UI's queries with fixed data, and records the queries. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'

const VALUES: Record<string, number> = { RPS: 1234, ER: 0.025, P50: 12.4, P99: 1530, CR: 3, RX: 80_000, TX: 5e6, NR: 0 }
const REQUESTS = ['RPS', 'ER', 'P50', 'P99']

export interface Prometheus {
  port: number
  queries: string[]
  close(): void
}

export async function startPrometheus(): Promise<Prometheus> {
  const queries: string[] = []
  const server = createServer((request, response) => {
    const url = new URL(request.url!, 'http://prometheus')
    const promql = url.searchParams.get('query') ?? ''
    queries.push(promql)
    const result = url.pathname === '/api/v1/query_range' ? rangeOf(promql, url.searchParams) : latestOf(promql)
    response.setHeader('Content-Type', 'application/json')
    response.end(JSON.stringify({ status: 'success', data: { resultType: 'vector', result } }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const close = () => {
    server.closeAllConnections()
    server.close()
  }
  return { port: (server.address() as AddressInfo).port, queries, close }
}

/** Returns request metrics for `api` and `shop`, and connection metrics for `db`. */
function latestOf(promql: string): object[] {
  const figures = [...promql.matchAll(/"figure", "(\w+)"/g)].map(([, name]) => name!)
  const neighbours = (prefix: string, http: string, tcp: string) =>
    figures.map((figure) => {
      const name = REQUESTS.includes(figure) ? http : tcp
      return {
        figure,
        [`${prefix}_service`]: name,
        [`${prefix}_namespace`]: 'default',
        [`${prefix}_datacenter`]: 'dc1',
      }
    })
  let metrics: Record<string, string>[]
  if (promql.includes('by (consul_upstream')) metrics = neighbours('consul_upstream', 'api', 'db')
  else if (promql.includes('consul_destination_service')) metrics = neighbours('consul_source', 'shop', 'none')
  else metrics = figures.map((figure) => ({ figure }))
  return metrics.map((metric) => ({ metric, value: [Date.now() / 1000, String(VALUES[metric.figure!])] }))
}

function rangeOf(promql: string, params: URLSearchParams): object[] {
  const [start, end] = [Number(params.get('start')), Number(params.get('end'))]
  const series = (metric: object, height: number) => {
    const values: [number, string][] = []
    for (let at = start; at <= end; at += 15) values.push([at, String(height * (2 + Math.sin((at - start) / 90)))])
    return { metric, values }
  }
  if (!promql.includes('envoy_response_code_class')) {
    return [series({ figure: 'Inbound' }, 40_000), series({ figure: 'Outbound' }, 90_000)]
  }
  return ['2', '3', '5'].map((digit, i) => series({ envoy_response_code_class: digit }, [500, 20, 30][i]!))
}
