import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TABLE } from '../main/table.ts'
import { cannedAgent, run } from './canned.suite.ts'
import { lostArgumentError, NEEDS_VALUE, WITHOUT_ARGUMENTS } from './lost-arguments.ts'

const agent = await cannedAgent({})
const load = async (name: string) => (await TABLE[name]!.module()).commands[name]!
/** `''` stands for an empty word. */
const wordsOf = (line: string) => line.split(' ').map((word) => (word === "''" ? '' : word))

for (const [line, message] of [
  ['maint -enable web', /^Unexpected argument "web"\. To select a service, use -service=ID/],
  ["maint -enable ''", /^Unexpected argument ""/],
  ['maint -enable false', /Write -enable=false/],
  ['maint -disable -service=', /^-service is empty/],
  ['maint -enable -reason new disk -service=web', /^The flag -service follows an argument/],
  ['maint -enable -reason -service=web', /^-reason has no value/],
  ['maint -enable -service=a -service=b', /^-service is given more than once/],
  ['keyring -remove=a b', /^Unexpected argument\. /],
  ['acl token delete -accessor-id=a b', /^Unexpected argument "b"/],
  ['acl token delete -accessor-id=a -accessor-id=b', /more than once/],
  ['acl token create -policy-name a b', /^Unexpected argument "b"/],
  ['acl token create -role-id=', /The role ID is empty/],
  ['acl policy update -name=web -rules=', /^-rules is empty/],
  ['acl policy create -name=web -rules=@a -rules=@b', /more than once/],
  ['config delete -kind=service-defaults -name=web x -datacenter=dc2', /^The flag -datacenter follows/],
  ['config write -modify-index=7 web.hcl', /without -cas/],
  ['operator autopilot set-config -cleanup-dead-servers false', /Write -cleanup-dead-servers=false/],
  ['operator raft transfer-leader server-2', /^Unexpected argument/],
  ['operator raft remove-peer -address=a:1 -address=b:1', /more than once/],
  ['join 127.0.0.1 -wan', /^The flag -wan follows/],
  ['exec -node= reboot', /^-node is empty/],
  ['event -name=deploy -service=', /^-service is empty/],
  ['services deregister -id=a -id=b', /more than once/],
  ['services register -name=a -check-ttl=1s -check-ttl=2s', /more than once/],
  ['wait -service=a -service=b', /more than once/],
  ['kv delete -recurse', /Missing PREFIX argument\. For the whole store, use \//],
  ["kv delete -recurse ''", /Missing PREFIX/],
  ["kv purge -recurse ''", /Missing PREFIX/],
  ["kv replicate -remove ''", /Missing PREFIX/],
  ["kv restore -at=1 -recurse ''", /Missing PREFIX/],
  ["kv retention -delete ''", /Missing PREFIX/],
  ['kv retention -versions=1', /Missing PREFIX/],
  ['kv import -prefix= []', /^-prefix is empty/],
  ['kv put -modify-index=7 a b', /without -cas/],
  ['kv put -cas -acquire -session=s a b', /more than one of/],
] as const) {
  test(`${line} is refused before any request`, async () => {
    agent.requests.length = 0
    const { code, out, err } = await run(wordsOf(line), { env: agent.env })
    assert.match(err, message)
    assert.deepEqual([code, out, agent.requests], [1, '', []])
  })
}

test('a command line that does what it says is accepted', async () => {
  for (const [name, line] of [
    ['acl token create', '-policy-name=a -policy-name=b -local true'],
    ['acl token create', "-description=x ''"],
    ['maint', '-enable -service=a -service=a -token=a -token=b -reason='],
    ['lock', '-name=a -name=b prefix tool -verbose'],
    ['event', '-name=deploy now'],
    ['members', 'list'],
    ['reload', '1234'],
  ] as const)
    assert.equal(lostArgumentError(name, await load(name), wordsOf(line)), undefined, line)
})

test('/ is the whole store', async () => {
  const { env } = await cannedAgent({ 'DELETE /v1/kv/?recurse=': { body: true } })
  assert.equal((await run(['kv', 'delete', '-recurse', '/'], { env })).code, 0)
})

test('the tables name commands and flags that exist', async () => {
  for (const name of WITHOUT_ARGUMENTS) assert.ok(name in TABLE, name)
  for (const [name, wanted = []] of Object.entries(NEEDS_VALUE)) {
    const flags = (await load(name)).flags.map((flag) => flag.name)
    for (const flag of wanted) assert.ok(flags.includes(flag), `${name} -${flag}`)
  }
})
