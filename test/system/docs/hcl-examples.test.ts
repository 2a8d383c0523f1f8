/** Passes the HCL examples of the manual to the commands that read such files. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type AgentProcess, ROOT, runCommand, startAgentProcess } from '../../support/process.ts'

const TOKEN = '5c7b1c6e-9d0e-4f6b-8a53-0c1f6f1f9b11'
const folder = mkdtempSync(join(tmpdir(), 'proconsul-docs-'))
let agent: AgentProcess

before(async () => {
  const acl = `acl { enabled = true default_policy = "deny" tokens { initial_management = "${TOKEN}" } }`
  agent = await startAgentProcess(['-dev', `-hcl=${acl}`], { token: TOKEN })
})

after(async () => {
  await agent?.kill()
  rmSync(folder, { recursive: true, force: true })
})

/** Writes each HCL block of a page to a file. */
function examplesOf(page: string): string[] {
  const blocks = [...readFileSync(join(ROOT, page), 'utf8').matchAll(/^```hcl\n([\s\S]*?)^```$/gm)]
  assert.notEqual(blocks.length, 0, page)
  return blocks.map(([, text], i) => {
    const file = join(folder, `${page.replaceAll(/\W/g, '-')}-${i}.hcl`)
    writeFileSync(file, text!)
    return file
  })
}

async function consul(...args: string[]): Promise<void> {
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}`, CONSUL_HTTP_TOKEN: TOKEN }
  const { code, stdout, stderr } = await runCommand(args, { env })
  assert.equal(code, 0, `consul ${args.join(' ')}\n${stdout}${stderr}`)
}

test('the configuration entries can be written in the order of their page', async () => {
  for (const file of examplesOf('docs/reference/configuration-entries.md')) await consul('config', 'write', file)
})

test('the ACL rules are accepted as policies', async () => {
  const files = ['docs/guides/access-control.md', 'docs/reference/acl.md'].flatMap(examplesOf)
  for (const [i, file] of files.entries()) await consul('acl', 'policy', 'create', `-name=p${i}`, `-rules=@${file}`)
})

test('the agent configurations are valid', async () => {
  const base = join(folder, 'base.json')
  const server = { server: true, bind_addr: '127.0.0.1', data_dir: folder, enable_local_script_checks: true }
  writeFileSync(base, JSON.stringify(server))
  const pages = ['services', 'watches', 'datacenters', 'prepared-queries'].map((name) => `docs/guides/${name}.md`)
  await consul('validate', base, ...pages.flatMap(examplesOf))
})
