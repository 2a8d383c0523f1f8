/** The command among other programs: its name, the bytes and the environment that it is given, what its children get. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, CONSUL, runCommand, startAgentProcess } from '../../support/process.ts'

/** Makes an argument that is no UTF-8, which Node cannot pass on by itself. */
const viaShell = (line: string, address: string) =>
  new Promise<{ code: number; stdout: Buffer; stderr: string }>((done) => {
    const env = { ...process.env, CONSUL_HTTP_ADDR: address, CONSUL }
    execFile('/bin/sh', ['-c', line], { env, encoding: 'buffer' }, (error, stdout, stderr) =>
      done({ code: Number(error?.code ?? 0), stdout, stderr: stderr.toString() }),
    )
  })

suite('the command as a program', { skip: process.platform !== 'linux' && 'of Linux' }, () => {
  let agent: AgentProcess
  let address = ''
  before(async () => {
    agent = await startAgentProcess(['-dev'])
    address = `127.0.0.1:${agent.ports.http}`
  })
  after(() => agent?.kill())

  test('is found by its name, and shows how it was called', async () => {
    const { stdout } = await viaShell(`ps -o comm=,args= -p ${agent.child.pid}`, address)
    assert.match(stdout.toString(), /^consul +consul agent .*-dev/)
  })

  test('keeps the bytes of keys, values and names of files', async () => {
    const LATIN_1 = String.raw`x=$(printf 'Gr\374\337e'); `
    const put = await viaShell(`${LATIN_1}"$CONSUL" kv put "$x" "$x"`, address)
    assert.deepEqual([put.code, put.stderr], [0, ''])
    assert.deepEqual(put.stdout, Buffer.from('Success! Data written to: Grüße\n', 'latin1'))
    await viaShell(String.raw`"$CONSUL" kv put "$(printf 'Gr\374\336e')" other`, address)
    const { stdout } = await viaShell(`${LATIN_1}"$CONSUL" kv get "$x"`, address)
    assert.deepEqual(stdout, Buffer.from('Grüße\n', 'latin1'))
    const file = `cd "$(mktemp -d)" && echo told > "$x" && "$CONSUL" kv put file "@$x" && rm -r "$PWD"`
    assert.equal((await viaShell(LATIN_1 + file, address)).code, 0)
    assert.equal((await viaShell('"$CONSUL" kv get file', address)).stdout.toString(), 'told\n\n')
  })

  test('hands the bytes of arguments and of the environment on to its children', async () => {
    const all = Buffer.from(Array.from({ length: 128 }, (_, at) => 128 + at))
    const octal = Array.from(all, (byte) => `\\${byte.toString(8)}`).join('')
    const line = `x="it's $(printf '${octal}')"; export x; "$CONSUL" lock -shell=false held`
    const wanted = Buffer.concat([Buffer.from("it's "), all])
    assert.deepEqual((await viaShell(`${line} printf %s "$x"`, address)).stdout, wanted)
    assert.deepEqual((await viaShell(`${line} sh -c 'printf %s "$x"'`, address)).stdout, wanted)
    assert.deepEqual((await viaShell(`"$CONSUL" lock held "printf %s '$(printf '${octal}')'"`, address)).stdout, all)
  })

  test('gives its children what is meant for them, and takes none of it for itself', async () => {
    const script = 'echo "$NODE_OPTIONS $NODE_DEBUG"; env | grep PROCONSUL; echo told > /dev/stderr'
    const set = 'NODE_OPTIONS=--require=/none NODE_DEBUG=http,net'
    const { stdout } = await viaShell(`${set} "$CONSUL" lock held '${script}' 2>&1 | cat`, address)
    assert.equal(stdout.toString(), '--require=/none http,net\ntold\n')
  })

  test('gives its children variables that a shell cannot name, and functions of bash', async () => {
    const bash = (line: string) => viaShell(`bash -c '${line}'`, address)
    const started = `env "my.var=it is  so" "$CONSUL" lock -shell=false held`
    assert.equal((await bash(`${started} env | grep -a my.var`)).stdout.toString(), 'my.var=it is  so\n')
    // Beside one that is no UTF-8.
    const beside = String.raw`x=$(printf "\374") ${started} env | grep -a my.var`
    assert.equal((await bash(beside)).stdout.toString(), 'my.var=it is  so\n')
    const called = 'f() { echo "of $1"; }; export -f f; "$CONSUL" lock -shell=false held bash -c "f bash"'
    assert.equal((await bash(called)).stdout.toString(), 'of bash\n')
  })

  test('is not measured, nor stopped by settings of OpenSSL, that are meant for them', async () => {
    const line = `cd "$(mktemp -d)" && echo wrong > ssl && export OPENSSL_CONF=ssl NODE_V8_COVERAGE=$PWD/measured
      "$CONSUL" lock held 'echo $OPENSSL_CONF \${NODE_V8_COVERAGE##*/}'; ls; rm -r "$PWD"`
    const { stdout, stderr } = await viaShell(line, address)
    assert.deepEqual([stdout.toString(), stderr], ['ssl measured\nssl\n', ''])
  })

  test('lets its children open as many files as whoever started it', async () => {
    const { stdout } = await viaShell(
      `ulimit -Sn 64 && "$CONSUL" lock held 'ulimit -Sn; ulimit -Hn'; ulimit -Hn`,
      address,
    )
    const [soft, hard, before] = stdout.toString().split('\n')
    assert.deepEqual([soft, hard], ['64', before])
  })

  test('lets the handler of a watch read by the name of its input', async () => {
    await runCommand(['kv', 'put', 'watched', 'v'], { env: { CONSUL_HTTP_ADDR: address } })
    const args = ['watch', `-http-addr=${address}`, '-type=key', '-key=watched', 'sleep 0.1; cat /dev/stdin']
    const watch = spawn(CONSUL, args, { stdio: ['ignore', 'pipe', 'inherit'] })
    try {
      const [said] = await watch.stdout.take(1).toArray()
      assert.match(String(said), /^\{"Key":"watched",/)
    } finally {
      watch.kill()
    }
  })
})
