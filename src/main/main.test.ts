/** Command resolution, help and version output, and the streams they are printed to. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { run } from '../cli/canned.suite.ts'
import type { Command } from '../cli/command.ts'
import { parseInvocation } from './main.ts'
import { TABLE } from './table.ts'

const NAMES = Object.keys(TABLE)
const USAGE = 'Usage: consul [--version] [--help] <command> [<args>]\n\nAvailable commands are:\n'
/** Whether the command only groups subcommands. */
const isGroup = (name: string) => NAMES.some((other) => other.startsWith(`${name} `)) && name !== 'connect envoy'

async function commandOf(name: string): Promise<Command> {
  const { commands } = await TABLE[name]!.module()
  return commands[name]!
}

suite('argument parsing', () => {
  const cases: [string, string[], ReturnType<typeof parseInvocation>][] = [
    ['nothing', [], { name: '', argv: [], help: false, version: false, flagsFirst: false }],
    [
      'the longest name wins',
      ['kv', 'get', '-keys', 'x'],
      { name: 'kv get', argv: ['-keys', 'x'], help: false, version: false, flagsFirst: false },
    ],
    [
      'an unknown subcommand is an argument',
      ['kv', 'bogus'],
      { name: 'kv', argv: ['bogus'], help: false, version: false, flagsFirst: false },
    ],
    [
      'names end at a flag',
      ['kv', '-x', 'get'],
      { name: 'kv', argv: ['-x', 'get'], help: false, version: false, flagsFirst: false },
    ],
    [
      'help before the command',
      ['--help', 'members'],
      { name: 'members', argv: [], help: true, version: false, flagsFirst: false },
    ],
    [
      'help after the arguments',
      ['kv', 'put', 'a', '-h'],
      { name: 'kv put', argv: ['a', '-h'], help: true, version: false, flagsFirst: false },
    ],
    [
      'no help after --',
      ['kv', 'put', '--', '-h'],
      { name: 'kv put', argv: ['--', '-h'], help: false, version: false, flagsFirst: false },
    ],
    [
      'a version flag counts only before the command',
      ['kv', 'get', '-v'],
      { name: 'kv get', argv: ['-v'], help: false, version: false, flagsFirst: false },
    ],
    [
      'an argument with a space is not a command name',
      ['kv get'],
      { name: '', argv: [], help: false, version: false, flagsFirst: false },
    ],
    ['a flag first', ['-x', 'members'], { name: 'members', argv: [], help: false, version: false, flagsFirst: true }],
  ]
  for (const [what, argv, expected] of cases) test(what, () => assert.deepEqual(parseInvocation(argv), expected))
})

suite('usage', () => {
  test('fails with exit code 127 without arguments', async () => {
    const { code, out, err } = await run([])
    assert.equal(code, 127)
    assert.equal(out, '')
    assert.ok(
      err.startsWith(
        `${USAGE}    acl             Interact with Consul's ACLs\n    agent           Runs a Consul agent\n`,
      ),
    )
    assert.ok(err.endsWith('    watch           Watch for changes in Consul\n\n'))
  })
  test('it lists every command of Consul 1.16.4, with configtest and our own, in order', async () => {
    const { err } = await run([])
    const listed = [...err.matchAll(/^ {4}([a-z-]+) /gm)].map((match) => match[1])
    const expected =
      'acl agent apply callers catalog cluster config configtest connect containers debug diff dns doctor drain event exec export force-leave help history info intention join keygen keyring kv leave lock login logout maint members migrate monitor notify operator peering reload restart rtt services session snapshot status tls troubleshoot validate version wait watch'
    assert.deepEqual(listed, expected.split(' '))
  })
  for (const flag of ['-h', '-help', '--help']) {
    test(`${flag} exits with 0`, async () => {
      const { code, out, err } = await run([flag])
      assert.equal(code, 0)
      assert.ok(out.startsWith(USAGE))
      assert.equal(err, '')
    })
  }
  for (const argv of [['bogus'], ['-bogus'], ['bogus', '--help'], ['constructor'], ['']]) {
    test(`unknown: ${JSON.stringify(argv)}`, async () => {
      const { code, out, err } = await run(argv)
      assert.equal(code, 127)
      assert.equal(out, '')
      assert.ok(err.startsWith(USAGE))
    })
  }
  test("flags before the command are rejected with the command's help", async () => {
    const { code, out, err } = await run(['-http-addr=x', 'members'])
    assert.equal(code, 1)
    assert.equal(out, '')
    assert.match(err, /^Invalid flags before the subcommand\..*\n\nUsage: consul members \[options\]\n/s)
  })
})

suite('a child command', () => {
  const unreachable = { env: { CONSUL_HTTP_ADDR: 'unix:///nonexistent/consul.sock' } }
  const commands = [['lock', '-n', '2', 'backup'], ['watch', '-type', 'nodes'], ['exec']]
  for (const words of commands) {
    test(`of ${words[0]} keeps its flags`, async () => {
      for (const flag of ['-h', '-help', '--help', '-autocomplete-uninstall']) {
        const { code, out, err } = await run([...words, 'echo', 'ran', flag, 'db'], unreachable)
        assert.deepEqual([code, out], [1, ''], flag)
        assert.match(err, /^Error querying Consul agent/)
      }
    })
    test(`of ${words[0]} does not hide a help flag before it`, async () => {
      const [name = '', ...rest] = words
      for (const argv of [
        ['-h', ...words, 'echo'],
        [name, '-h', ...rest, 'echo'],
        [...words, '-h'],
      ]) {
        const { code, out } = await run(argv, unreachable)
        assert.equal(code, 0)
        assert.ok(out.startsWith(`Usage: consul ${name}`), argv.join(' '))
      }
    })
  }
})

suite('every command', () => {
  for (const name of NAMES) {
    const words = name.split(' ')
    test(`consul ${name} --help`, async () => {
      const command = await commandOf(name)
      const { code, out, err } = await run([...words, '--help'])
      assert.equal(code, 0)
      assert.equal(err, '')
      assert.ok(out.startsWith(`Usage: consul ${name}`), out)
      for (const flag of command.flags) {
        assert.match(out, new RegExp(`^ {2}-${flag.name}(=<.+>)?$`, 'm'))
      }
      assert.equal(new Set(command.flags.map((flag) => flag.name)).size, command.flags.length, 'duplicate flag')
    })
    test(`consul ${name} with an unknown flag`, async () => {
      const { code, out, err } = await run([...words, '-bogus-flag'])
      assert.equal(code, 1)
      assert.equal(out, '')
      if (isGroup(name)) assert.ok(err.startsWith(`Usage: consul ${name}`))
      // A removed command prints the same notice for any arguments.
      else if (name === 'acl translate-rules') assert.match(err, /were removed in Consul 1\.11/)
      else assert.match(err, /^flag provided but not defined: -bogus-flag\nUsage:\n/)
    })
  }
  test('a group lists its subcommands, aligned', async () => {
    const { code, out, err } = await run(['kv'])
    assert.equal(code, 1)
    assert.equal(out, '')
    const listed = [
      'Subcommands:',
      '    delete       Delete a key, or all keys with a prefix',
      '    diff         Show how keys have changed',
      '    export       Print the keys with a prefix as JSON',
      '    get          Read a key, or list keys',
      '    history      List the versions of a key',
      '    import       Write the keys of a JSON export',
      '    purge        Remove the earlier versions of keys',
      '    put          Write a key',
      '    replicate    Copy a prefix to all datacenters',
      '    restore      Put keys back as they were',
      '    retention    Show or set how much history is kept',
      '',
    ]
    assert.ok(err.endsWith(`\n\n${listed.join('\n')}`))
  })
})

suite('version', () => {
  const lines =
    /^Consul v1\.16\.4\nBuild Date \d{4}-\d\d-\d\dT00:00:00Z\nProtocol 2 spoken by default, understands 2 to 3 \(agent will automatically use protocol >2 when speaking to compatible agents\)\nProconsul v\d+\.\d+\.\d+\S*\n\n$/
  for (const argv of [['version'], ['--version'], ['-v'], ['-version'], ['version', 'more']]) {
    test(argv.join(' '), async () => {
      const { code, out, err } = await run(argv)
      assert.equal(code, 0)
      assert.match(out, lines)
      assert.equal(err, '')
    })
  }
  test('as JSON', async () => {
    const { code, out } = await run(['version', '-format=json'])
    assert.equal(code, 0)
    const { Proconsul, BuildDate, ...consul } = JSON.parse(out)
    assert.deepEqual(consul, { Version: '1.16.4', Revision: '', Prerelease: '', RPC: { Default: 2, Min: 2, Max: 3 } })
    assert.match(BuildDate, /^\d{4}-\d\d-\d\dT00:00:00Z$/)
    assert.match(Proconsul, /^\d+\.\d+\.\d+/)
  })
  test('rejects other formats', async () => {
    assert.deepEqual(await run(['version', '-format=x']), { code: 1, out: '', err: 'Unknown format: x\n' })
  })
})

suite("flag errors use Go's messages", () => {
  const cases: [string[], string][] = [
    [['members', '-http-addr'], 'flag needs an argument: -http-addr'],
    [['members', '-detailed=maybe'], 'invalid boolean value "maybe" for -detailed: parse error'],
    [
      ['kv', 'get', '-stale=maybe', 'a'],
      'invalid boolean value "maybe" for -stale: strconv.ParseBool: parsing "maybe": invalid syntax',
    ],
    [['kv', 'put', '-flags=-1', 'a', 'b'], 'invalid value "-1" for flag -flags: parse error'],
    [
      ['kv', 'put', '-flags=18446744073709551616', 'a', 'b'],
      'invalid value "18446744073709551616" for flag -flags: value out of range',
    ],
    [
      ['catalog', 'nodes', '-node-meta', 'x'],
      'invalid value "x" for flag -node-meta: Missing "=" value in argument: x',
    ],
    [['kv', 'get', '---x'], 'bad flag syntax: ---x'],
  ]
  for (const [argv, message] of cases) {
    test(message, async () => {
      const { code, out, err } = await run(argv)
      assert.equal(code, 1)
      assert.equal(out, '')
      assert.ok(err.startsWith(`${message}\nUsage:\n  -`), err)
    })
  }
  test('flags are listed in order, with their defaults', async () => {
    const { err } = await run(['kv', 'get', '-x'])
    assert.match(err, /\n {2}-separator string\n {4}\t.* \(default "\/"\)\n/)
    const names = [...err.matchAll(/^ {2}-([a-z-]+)/gm)].map((match) => match[1])
    assert.deepEqual(names, [...names].sort())
  })
})
