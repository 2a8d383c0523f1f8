/** consul-template renders the instances and the greeting into a file, which its command then publishes. */
import { appendFileSync, writeFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { installed, needs } from '../../support/programs.ts'
import { configure, type Integration, startProcess } from './program.ts'

const BINARY = installed('consul-template', 'consul-template')
const TEMPLATE = '{{ key "config/shop/greeting" }}{{ range service "web" }} {{ .Port }}{{ end }}'

export const consulTemplate: Integration = {
  name: 'consul-template',
  skip: BINARY === undefined && needs('consul-template'),
  greetingKey: 'config/shop/greeting',
  async start(datacenter) {
    const folder = await configure(datacenter, 'consul-template')
    writeFileSync(join(folder, 'template'), TEMPLATE)
    // Longer than a test waits, so that only a wake-up delivers a change.
    appendFileSync(join(folder, 'consul-template.hcl'), 'block_query_wait = "10m"\n')
    const args = ['-config=consul-template.hcl', '-template=template:rendered:cp rendered published', '-log-level=info']
    const published = async () => (await readFile(join(folder, 'published'), 'utf8')).split(' ')
    return {
      ...startProcess(folder, BINARY!, args),
      instances: async () => (await published()).slice(1).map(Number),
      greeting: async () => (await published())[0],
    }
  },
}
