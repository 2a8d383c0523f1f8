/**
 * Parses the output of `wrk`, `h2load` and `dnsperf`. A `parse` function throws if a single request failed; a `count`
 * function counts.
 */

export interface Throughput {
  requests: number
  /** Requests per second. */
  rate: number
  /** Requests that got an error or no response. They are not part of `requests` and `rate`. */
  failed?: number
}

const MS_PER_UNIT: Record<string, number> = { us: 0.001, ms: 1, s: 1000, m: 60_000 }

/** Parses the report of `wrk --latency`, which counts every status from 400 up as an error. */
export function parseWrk(output: string): Throughput & { p99Ms: number } {
  if (/Non-2xx|Socket errors/.test(output)) throw new Error(`wrk: requests failed:\n${output}`)
  const [p99, unit] = capture(output, /^\s*99%\s+([\d.]+)(us|ms|s|m)\s*$/m)
  return {
    requests: positive(output, /(\d+) requests in/),
    rate: positive(output, /Requests\/sec:\s+([\d.]+)/),
    p99Ms: Number(p99) * MS_PER_UNIT[unit!]!,
  }
}

export function countWrk(output: string): Throughput & { p99Ms: number } {
  const errors = /^.*(?:Non-2xx|Socket errors).*$/gm
  const sum = (pattern: RegExp) => (pattern.exec(output)?.slice(1) ?? []).reduce((all, each) => all + Number(each), 0)
  const refused = sum(/Non-2xx or 3xx responses: (\d+)/)
  const lost = sum(/Socket errors: connect (\d+), read (\d+), write (\d+), timeout (\d+)/)
  const { p99Ms, ...all } = parseWrk(output.replace(errors, ''))
  return { ...successesOf(all, all.requests - refused), failed: refused + lost, p99Ms }
}

function successesOf({ requests, rate }: Throughput, successes: number): Throughput {
  return { requests: successes, rate: (rate * successes) / requests }
}

/** Parses the report of `h2load`, which exits with 0 even if connections failed. */
export function parseH2load(output: string, connections: number, expected = 'h2'): Throughput {
  const failures = [
    ...capture(output, /(\d+) failed, (\d+) errored, (\d+) timeout/),
    ...capture(output, /(\d+) 3xx, (\d+) 4xx, (\d+) 5xx/),
  ]
  if (failures.some((count) => count !== '0') || /could not connect|Process Request Failure/.test(output)) {
    throw new Error(`h2load: requests failed:\n${output}`)
  }
  // h2load silently gives up a connection after a GOAWAY. Each of the others ends with a request in flight.
  const [started, done] = capture(output, /(\d+) started, (\d+) done/)
  if (Number(started) - Number(done) < connections) throw new Error(`h2load: lost connections:\n${output}`)
  const [protocol] = capture(output, /Application protocol: (\S+)/)
  if (expected === 'h2' && protocol !== 'h2' && protocol !== 'h2c')
    throw new Error(`h2load: negotiated ${protocol} instead of HTTP/2`)
  return { requests: positive(output, /(\d+) succeeded/), rate: positive(output, /finished in \S+ ([\d.]+) req\/s/) }
}

/**
 * Parses the file of `h2load --log-file`: start time, status and microseconds on each line.
 * @returns latencies in milliseconds
 */
export function parseH2loadLog(log: string): number[] {
  return lines(log).map((line) => {
    const [, status, microseconds] = line.split('\t')
    if (status !== '200') throw new Error(`h2load: a response had status ${status}`)
    return Number(microseconds) / 1000
  })
}

export function parseDnsperf(output: string): Throughput {
  const [lost] = capture(output, /Queries lost:\s+(\d+)/)
  if (lost !== '0' || !/Response codes:\s+NOERROR \d+ \(100\.00%\)\s*$/m.test(output)) {
    throw new Error(`dnsperf: queries failed:\n${output.slice(-1000)}`)
  }
  return completedQueries(output)
}

export function countDnsperf(output: string): Throughput {
  const all = completedQueries(output)
  const successes = positive(output, /Response codes:.*NOERROR (\d+)/)
  const [lost] = capture(output, /Queries lost:\s+(\d+)/)
  return { ...successesOf(all, successes), failed: Number(lost) + all.requests - successes }
}

function completedQueries(output: string): Throughput {
  return {
    requests: positive(output, /Queries completed:\s+(\d+)/),
    rate: positive(output, /Queries per second:\s+([\d.]+)/),
  }
}

/**
 * Parses the lines that `dnsperf -v` prints for each response.
 * @returns latencies in milliseconds
 */
export function parseDnsperfLatencies(output: string): number[] {
  return Array.from(output.matchAll(/^> NOERROR \S+ \S+ ([\d.]+)$/gm), ([, seconds]) => Number(seconds) * 1000)
}

/** Counts the failed calls of a method in a gRPC server's Prometheus metrics. */
export function parseGrpcFailures(metrics: string, method: string): number {
  const counters = lines(metrics).filter(
    (line) => line.startsWith('grpc_server_handled_total{') && line.includes(`grpc_method="${method}"`),
  )
  if (counters.length === 0) throw new Error(`no counters of the gRPC method ${method}`)
  return counters
    .filter((line) => !line.includes('grpc_code="OK"'))
    .reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
}

function lines(text: string): string[] {
  return text.split('\n').filter((line) => line !== '')
}

function capture(output: string, pattern: RegExp): string[] {
  const match = pattern.exec(output)
  if (match === null) throw new Error(`no match for ${pattern} in the load generator's output:\n${output}`)
  return match.slice(1)
}

function positive(output: string, pattern: RegExp): number {
  const value = Number(capture(output, pattern)[0])
  if (!(value > 0)) throw new Error(`no request completed:\n${output}`)
  return value
}
