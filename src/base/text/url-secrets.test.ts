import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requestSecrets, withoutUrlPath, withoutUrlSecrets } from './url-secrets.ts'

test('credentials and possible keys are hidden, and switches are kept', () => {
  for (const [url, shown = url] of [
    ['http://[::1]:80/a@b?standbyok&lag=10MB&mode=ready&standbycode=200#top'],
    ['/relative?full=1'],
    [''],
    ['ssh://git@h/x'],
    ['https://me@corp:P@ss@h/x', 'https://me@corp:hidden@h/x'],
    ['https://me:a/b?c@h/x', 'https://me:hidden@h/x'],
    ['https://ghp_123@h', 'https://hidden@h'],
    ['https://ghp_123:x-oauth-basic@h', 'https://hidden@h'],
    ['h:80/x?api_key=word&k=A1b2C3&A1b2C3&YWJjZGU=#t=A1b2C3', 'h:80/x?api_key=hidden&k=hidden&hidden&hidden#t=hidden'],
  ])
    assert.equal(withoutUrlSecrets(url!), shown)
  const secrets = requestSecrets('http://me:one@h/?key=t%77o&a=1&app=Shop-1', { Authorization: ['Bearer 3'], A: ['b'] })
  assert.deepEqual(secrets, ['one', 't%77o', 'two', 'app=Shop-1', '3'])
})

test('of a webhook, only the server is shown', () => {
  assert.equal(withoutUrlPath('https://me:pw@h:1/services/T0/B0'), 'https://h:1/hidden')
  assert.equal(withoutUrlPath('https://h/'), 'https://h/')
})
