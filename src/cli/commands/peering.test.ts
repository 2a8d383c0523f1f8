/** Output of `consul peering`. Expected output was recorded from Consul 1.16.4. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { cannedAgent, type RunResult, run } from '../canned.suite.ts'

const west = {
  ID: 'd5241bd6',
  Name: 'west',
  State: 'ACTIVE',
  Meta: { a: 'b' },
  StreamStatus: {
    ImportedServices: ['x', 'y'],
    ExportedServices: null,
    LastHeartbeat: null,
    LastReceive: null,
    LastSend: null,
  },
  CreateIndex: 106,
  ModifyIndex: 110,
}
const east = { ID: 'e', Name: 'east', State: 'PENDING' }

const WEST = `Name:         west
ID:           d5241bd6
State:        ACTIVE
Meta:
    a=b

Peer ID:               
Peer Server Name:      
Peer CA Pems:          0

Imported Services: 2
Exported Services: 0

Last Heartbeat:    <nil>
Last Send:         <nil>
Last Receive:      <nil>

Create Index: 106
Modify Index: 110

`

const CASES: [string, Partial<RunResult>][] = [
  [
    'peering list',
    {
      out: `Name  State    Imported Svcs  Exported Svcs  Meta
east  PENDING  0              0              
west  ACTIVE   2              0              a=b
`,
    },
  ],
  ['peering list -format=x', { code: 1, err: 'Invalid format, valid formats are {json|pretty}\n' }],
  ['peering read -name=west', { out: WEST }],
  ['peering read -name=west -format=json', { out: `${JSON.stringify(west)}\n` }],
  ['peering read -name=none', { code: 1, err: 'No peering with name none found.\n' }],
  ['peering exported-services -name=west -format=json', { out: '[]\n' }],
  ['peering exported-services -name=none', { code: 1, err: 'No peering with name none found.\n' }],
  ['peering read', { code: 1, err: 'Missing the required -name flag\n' }],
  ['peering delete -name=west', { out: 'Successfully submitted peering connection, west, for deletion\n' }],
  ['peering generate-token -name=new', { out: 'abc\n' }],
  ['peering establish -name=new', { code: 1, err: 'Missing the required -peering-token flag\n' }],
  [
    'peering establish -name=new -peering-token=abc',
    {
      code: 1,
      err: 'Error establishing peering for new: Unexpected response code: 403 (a new peering token must be generated)\n',
    },
  ],
]

suite('peerings', () => {
  const agent = cannedAgent({
    'GET /v1/peerings': { body: [west, east] },
    'GET /v1/peering/west': { body: west },
    'GET /v1/peering/none': { status: 404, body: 'Peering not found for "none"' },
    'DELETE /v1/peering/west': { body: '' },
    'POST /v1/peering/token': { body: { PeeringToken: 'abc' } },
    'POST /v1/peering/establish': { status: 403, body: 'a new peering token must be generated' },
  })
  for (const [line, expected] of CASES) {
    test(line, async () => {
      const { env } = await agent
      assert.deepEqual(await run(line.split(' '), { env }), { code: 0, out: '', err: '', ...expected })
    })
  }

  test('shows since when and why a peering fails', async () => {
    const failure = { FailingSince: '2026-01-02T03:04:05Z', LastError: 'connection refused\n\x1b[2J' }
    const failing = { ...west, State: 'FAILING', StreamStatus: { ...west.StreamStatus, ...failure } }
    const { env } = await cannedAgent({
      'GET /v1/peerings': { body: [failing, east] },
      'GET /v1/peering/west': { body: failing },
    })
    assert.deepEqual(
      (await run(['peering', 'list'], { env })).out.split('\n').map((line) => line.trimEnd()),
      [
        'Name  State    Imported Svcs  Exported Svcs  Meta  Failing Since         Last Error',
        'east  PENDING  0              0',
        'west  FAILING  2              0              a=b   2026-01-02T03:04:05Z  connection refused [2J',
        '',
      ],
    )
    const { out } = await run(['peering', 'read', '-name=west'], { env })
    assert.ok(out.includes('FAILING\nFailingSince: 2026-01-02T03:04:05Z\nLastError:    connection refused [2J\n'), out)
  })

  test('lists no peerings', async () => {
    const { env } = await cannedAgent({ 'GET /v1/peerings': { body: [] } })
    assert.equal((await run(['peering', 'list'], { env })).out, 'There are no peering connections.\n')
  })
})
