/** The comparison of two runs reports a loss only where the other run has kept the same thing at the same point. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lossesBeside, Presence, type Recording } from './presence.ts'

const OBSERVATIONS = {
  '+': { isHealthy: true, isShown: true },
  '-': { isHealthy: true, isShown: false },
  x: { isHealthy: false, isShown: false },
  w: { isHealthy: true, isShown: false, mayBeWithdrawn: true },
}

/** @param timelines by reader: an observation every 4 s, "?" for no answer, and "|" where the one step begins */
function recordingOf(timelines: Record<string, string>, isTaken = true): Recording {
  let now = 0
  const presence = new Presence(() => now)
  for (const [reader, timeline] of Object.entries(timelines))
    for (const [at, symbol] of [...timeline].entries()) {
      now = 4000 * at
      if (symbol === '|') presence.milestone('step')
      const observation = OBSERVATIONS[(symbol === '|' ? '+' : symbol) as keyof typeof OBSERVATIONS]
      if (observation !== undefined) presence.observe('web', reader, observation)
    }
  presence.recording.taken.push(isTaken)
  return presence.recording
}

const losses = (ours: Recording, theirs: Recording) => [...lossesBeside(ours, theirs).values()]

const CASES: [title: string, ours: string, theirs: string, isLoss: boolean][] = [
  ['only we lose it', '|++-++++++', '|+++++++++', true],
  ['both lose it at about the same time', '|++-++++++', '|++++-++++', false],
  ['we lose it for much longer', '|+-------++', '|+-+++++++++++++', true],
  ['the other run is later', '|++-++++++', '++++++++++|++-++++++', false],
  ['the other run gives no answer', '|+++-+++++', '|+?????+++', false],
  ['it has yet to return after its failure', '|+x--+++++', '|+++++++++', false],
  ['it does not return after its failure', '|+x--------', '|++++++++++++', true],
  ['safety needs its withdrawal', '|+ww-+++++', '|+++++++++', false],
]

for (const [title, ours, theirs, isLoss] of CASES)
  test(title, () =>
    assert.equal(losses(recordingOf({ DNS: ours }), recordingOf({ DNS: theirs })).length, Number(isLoss)),
  )

test('nothing is compared after a step that only one run has taken', () =>
  assert.deepEqual(losses(recordingOf({ DNS: '|++-+++' }), recordingOf({ DNS: '|++++++' }, false)), []))

test('a watch has kept a thing only if another reader has too', () => {
  const ours = recordingOf({ watch: '|++-+++' })
  assert.deepEqual(losses(ours, recordingOf({ watch: '|++++++', DNS: '+++-+++' })), [])
  assert.deepEqual(losses(ours, recordingOf({ watch: '|++++++', DNS: '+++++++' })), ['watch lacks web (at 12 s)'])
})

test('a reader at another agent does not confirm a watch, since a partition may separate the two', () => {
  const ours = recordingOf({ 'watch at c2': '|++-+++' })
  const confirmedBy = (reader: string) => losses(ours, recordingOf({ 'watch at c2': '|++++++', [reader]: '+++++++' }))
  assert.deepEqual(confirmedBy('DNS at c1'), [])
  assert.equal(confirmedBy('DNS at c2').length, 1)
  assert.equal(confirmedBy('the catalog').length, 1)
})
