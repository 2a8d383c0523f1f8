import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { ServerHealth } from '../../model/cluster/operator.ts'
import { autopilotState } from './autopilot-state.ts'

const since = (seconds: number) => ({ seconds, nanos: 0, offsetMin: null, offsetSec: 0 })

function server(ID: string, overrides: Partial<ServerHealth>): ServerHealth {
  return {
    ID,
    Name: `node-${ID}`,
    Address: `10.0.0.1:830${ID}`,
    SerfStatus: 1,
    Version: '1.16.4',
    Leader: false,
    LastContact: 5,
    LastTerm: 2,
    LastIndex: 40,
    Healthy: true,
    Voter: true,
    StableSince: since(100),
    ...overrides,
  }
}

function stateOf(...Servers: ServerHealth[]) {
  return autopilotState({ Healthy: true, FailureTolerance: 1, Servers }, (id) => ({ raftVersion: 3, meta: { id } }))
}

suite('the autopilot state', () => {
  test("lists each server with its node's data, and the leader", () => {
    const { Servers, Leader } = stateOf(server('1', {}), server('2', { Leader: true }))
    assert.equal(Leader, '2')
    assert.deepEqual(Servers!['1'], {
      Server: {
        ID: '1',
        Name: 'node-1',
        Address: '10.0.0.1:8301',
        NodeStatus: 'alive',
        Version: '1.16.4',
        Meta: { id: '1' },
        RaftVersion: 3,
        IsLeader: false,
        NodeType: 'voter',
      },
      State: 'voter',
      Stats: { LastContact: 5, LastTerm: 2, LastIndex: 40 },
      Health: { Healthy: true, StableSince: since(100) },
    })
    assert.equal(Servers!['2']!.State, 'leader')
  })

  test('orders voters by leader, health and stable time', () => {
    const { Voters, Servers } = stateOf(
      server('1', { Healthy: false, StableSince: since(50) }),
      server('2', { StableSince: since(90) }),
      server('3', { StableSince: since(80) }),
      server('4', { Leader: true }),
      server('5', { Voter: false }),
      server('6', { Healthy: false, StableSince: null, SerfStatus: 4 }),
      server('7', { StableSince: since(90) }),
    )
    assert.deepEqual(Voters, ['4', '3', '2', '7', '1', '6'])
    assert.deepEqual(
      ['5', '6'].map((id) => [Servers![id]!.State, Servers![id]!.Server.NodeStatus]),
      [
        ['non-voter', 'alive'],
        ['voter', 'failed'],
      ],
    )
  })
})
