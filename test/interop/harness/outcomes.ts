/** What a scenario yields on Consul 1.16.4, as a JSON file. `INTEROP_RECORD=1` with `REAL_CONSUL_1_16` writes it again. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

export async function consulOutcome<T>(name: string, scenario: (command: string) => Promise<T>): Promise<T> {
  const path = join(import.meta.dirname, '../testdata/consul-1.16.4', `${name}.json`)
  const { INTEROP_RECORD, REAL_CONSUL_1_16 } = process.env
  if (INTEROP_RECORD === '1' && REAL_CONSUL_1_16)
    writeFileSync(path, `${JSON.stringify(await scenario(REAL_CONSUL_1_16), undefined, 2)}\n`)
  return JSON.parse(readFileSync(path, 'utf8')) as T
}
