/** The command as a process: its name, non-UTF-8 arguments and environment, and what its children inherit. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, CONSUL, runCommand, startAgentProcess } from '../../support/process.ts'

/** Runs through a shell, because Node cannot pass non-UTF-8 arguments itself. */
const viaShell = (line: string, address: string) =>
  new Promise<{ code: number; stdout: Buffer; stderr: string }>((done) => {
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('PROCONSUL_'))
    const env = { ...Object.fromEntries(inherited), CONSUL_HTTP_ADDR: address, CONSUL }
    execFile('/bin/sh', ['-c', line], { env, encoding: 'buffer' }, (error, stdout, stderr) =>
      done({ code: Number(error?.code ?? 0), stdout, stderr: stderr.toString() }),
    )
  })

suite('the consul process', { skip: process.platform !== 'linux' && 'needs Linux' }, () => {
  let agent: AgentProcess
  let address = ''
  before(async () => {
    agent = await startAgentProcess(['-dev', '-hcl=acl { tokens { default = "canary" } }'])
    address = `127.0.0.1:${agent.ports.http}`
  })
  after(() => agent?.kill())

  test('has the name consul and shows its arguments in ps, without secrets', async () => {
    const { stdout } = await viaShell(`ps -o comm=,args= -p ${agent.child.pid}`, address)
    assert.match(stdout.toString(), /^consul +consul agent .*-dev/)
    assert.doesNotMatch(stdout.toString(), /canary/)
  })

  test('preserves non-UTF-8 bytes in keys, values and file names', async () => {
    const LATIN_1 = String.raw`x=$(printf 'Gr\374\337e'); `
    const put = await viaShell(`${LATIN_1}"$CONSUL" kv put "$x" "$x"`, address)
    assert.deepEqual([put.code, put.stderr], [0, ''])
    assert.deepEqual(put.stdout, Buffer.from('Success! Data written to: Grüße\n', 'latin1'))
    await viaShell(String.raw`"$CONSUL" kv put "$(printf 'Gr\374\336e')" other`, address)
    const { stdout } = await viaShell(`${LATIN_1}"$CONSUL" kv get "$x"`, address)
    assert.deepEqual(stdout, Buffer.from('Grüße\n', 'latin1'))
    const file = `cd "$(mktemp -d)" && echo hello > "$x" && "$CONSUL" kv put file "@$x" && rm -r "$PWD"`
    assert.equal((await viaShell(LATIN_1 + file, address)).code, 0)
    assert.equal((await viaShell('"$CONSUL" kv get file', address)).stdout.toString(), 'hello\n\n')
  })

  test('passes non-UTF-8 arguments and environment variables to its children', async () => {
    const all = Buffer.from(Array.from({ length: 128 }, (_, at) => 128 + at))
    const octal = Array.from(all, (byte) => `\\${byte.toString(8)}`).join('')
    const line = `x="it's $(printf '${octal}')"; export x; "$CONSUL" lock -shell=false held`
    const expected = Buffer.concat([Buffer.from("it's "), all])
    assert.deepEqual((await viaShell(`${line} printf %s "$x"`, address)).stdout, expected)
    assert.deepEqual((await viaShell(`${line} sh -c 'printf %s "$x"'`, address)).stdout, expected)
    assert.deepEqual((await viaShell(`"$CONSUL" lock held "printf %s '$(printf '${octal}')'"`, address)).stdout, all)
  })

  test('passes NODE_* variables to its children and ignores them itself', async () => {
    const script = 'echo "$NODE_OPTIONS $NODE_DEBUG"; env | grep PROCONSUL; echo hello > /dev/stderr'
    const set = 'NODE_OPTIONS=--require=/none NODE_DEBUG=http,net'
    const { stdout } = await viaShell(`${set} "$CONSUL" lock held '${script}' 2>&1 | cat`, address)
    assert.equal(stdout.toString(), '--require=/none http,net\nhello\n')
  })

  test('passes on variables that a shell cannot name, and bash functions', async () => {
    const bash = (line: string) => viaShell(`bash -c '${line}'`, address)
    const started = `env "my.var=it is  so" "$CONSUL" lock -shell=false held`
    assert.equal((await bash(`${started} env | grep -a my.var`)).stdout.toString(), 'my.var=it is  so\n')
    // Together with a non-UTF-8 variable.
    const beside = String.raw`x=$(printf "\374") ${started} env | grep -a my.var`
    assert.equal((await bash(beside)).stdout.toString(), 'my.var=it is  so\n')
    const called = 'f() { echo "of $1"; }; export -f f; "$CONSUL" lock -shell=false held bash -c "f bash"'
    assert.equal((await bash(called)).stdout.toString(), 'of bash\n')
  })

  test('ignores NODE_V8_COVERAGE and OPENSSL_CONF, and passes them to its children', async () => {
    const line = `cd "$(mktemp -d)" && echo wrong > ssl && export OPENSSL_CONF=ssl NODE_V8_COVERAGE=$PWD/measured
      "$CONSUL" lock held 'echo $OPENSSL_CONF \${NODE_V8_COVERAGE##*/}'; ls; rm -r "$PWD"`
    const { stdout, stderr } = await viaShell(line, address)
    assert.deepEqual([stdout.toString(), stderr], ['ssl measured\nssl\n', ''])
  })

  test('gives its children the open-file limit of its own parent', async () => {
    const { stdout } = await viaShell(
      `ulimit -Sn 64 && "$CONSUL" lock held 'ulimit -Sn; ulimit -Hn'; ulimit -Hn`,
      address,
    )
    const [soft, hard, before] = stdout.toString().split('\n')
    assert.deepEqual([soft, hard], ['64', before])
  })

  test('the input of a watch handler is a pipe that it can open', async () => {
    await runCommand(['kv', 'put', 'watched', 'v'], { env: { CONSUL_HTTP_ADDR: address } })
    const handler = 'sleep 0.1; test -p /dev/stdin || echo no pipe; cat /dev/stdin'
    const args = ['watch', `-http-addr=${address}`, '-type=key', '-key=watched', handler]
    const watch = spawn(CONSUL, args, { stdio: ['ignore', 'pipe', 'inherit'] })
    try {
      const [output] = await watch.stdout.take(1).toArray()
      assert.match(String(output), /^\{"Key":"watched",/)
    } finally {
      watch.kill()
    }
  })
})
