/**
 * Shell completion: installation in a home directory, and completions for a command line, including values from an
 * agent.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { CONSUL, runCommand, startAgentProcess } from '../../support/process.ts'

suite('shell completion', () => {
  const home = mkdtempSync(join(tmpdir(), 'proconsul-home-'))
  after(() => rmSync(home, { recursive: true, force: true }))
  const read = (name: string) => readFileSync(join(home, name), 'utf8')

  test('is installed once for each configured shell, and can be uninstalled', async () => {
    const set = (action: string) => runCommand([`-autocomplete-${action}`], { env: { HOME: home } })
    const noShell = await set('install')
    assert.deepEqual([noShell.code, /No bash, zsh or fish/.test(noShell.stderr)], [1, true])

    writeFileSync(join(home, '.bashrc'), 'alias ll="ls -l"')
    writeFileSync(join(home, '.zshrc'), '')
    mkdirSync(join(home, '.config/fish'), { recursive: true })
    assert.deepEqual(await set('install'), { code: 0, stdout: '', stderr: '' })
    assert.equal(read('.bashrc'), `alias ll="ls -l"\ncomplete -C ${CONSUL} consul\n`)
    assert.match(read('.zshrc'), /compinit.*\nautoload.*bashcompinit\ncomplete -o nospace -C \S+ consul\n$/)
    assert.match(read('.config/fish/completions/consul.fish'), /complete -f -c consul/)

    const again = await set('install')
    assert.deepEqual([again.code, again.stderr.match(/already installed/g)?.length], [1, 3])
    assert.equal((await set('uninstall')).code, 0)
    assert.equal(read('.bashrc'), 'alias ll="ls -l"\n')
    assert.equal((await set('uninstall')).code, 1)
  })

  test("works if the command's directory contains spaces", async () => {
    const folder = join(home, "my own user's programs")
    mkdirSync(folder)
    symlinkSync(CONSUL, join(folder, 'consul'))
    writeFileSync(join(home, '.bashrc'), '')
    const env = { HOME: home, PATH: `${folder}:${process.env.PATH}` }
    assert.equal((await runCommand(['-autocomplete-install'], { env })).code, 0)
    // Bash evaluates the argument of `complete -C` as a command line.
    const line = 'complete() { eval "$2"; }; . ~/.bashrc'
    const completions = execFileSync('bash', ['-c', line], {
      env: { ...env, COMP_LINE: 'consul kv ge' },
      encoding: 'utf8',
    })
    assert.equal(completions, 'get\n')
  })

  test('completes keys, node names and files', async (context) => {
    const agent = await startAgentProcess(['-dev', '-node=here'])
    context.after(() => agent.kill())
    const address = `127.0.0.1:${agent.ports.http}`
    for (const key of ['app/db/user', 'app/db/pass word', 'other'])
      await agent.http('PUT', `/v1/kv/${encodeURI(key)}`, '')
    const completions = async (line: string, env = {}, args: string[] = []) => {
      const response = await runCommand(args, { env: { CONSUL_HTTP_ADDR: address, COMP_LINE: line, ...env } })
      assert.deepEqual([response.code, response.stderr], [0, ''])
      return response.stdout.split('\n').slice(0, -1)
    }
    assert.deepEqual(await completions('consul kv get '), ['app/', 'other'])
    assert.deepEqual(await completions('consul kv get a'), ['app/db/pass\\ word', 'app/db/user'])
    assert.deepEqual(await completions('consul force-leave h'), ['here'])
    assert.deepEqual(await completions(`consul validate ${home}/.bash`), [`${home}/.bashrc`])
    // The cursor is before the end of the line.
    assert.deepEqual(await completions('consul kv ge foo', { COMP_POINT: '12' }), ['get'])
    // Bash replaces only what follows the equals sign.
    const bash = ['consul', 'service-i', '=']
    assert.deepEqual(await completions('consul config list -kind=service-i', {}, bash), ['service-intentions'])
    assert.deepEqual(await completions('consul kv get ', { CONSUL_HTTP_ADDR: '127.0.0.1:1' }), [])
  })
})
