/** The URLs of S3 requests. Nothing is sent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveEndpoint } from '../aws/endpoints.ts'
import { s3Target } from './s3-address.ts'

const urlOf = (endpoint: string | URL, bucket: string, pathStyle = false, key = 'a/b') =>
  s3Target(new URL(endpoint), { bucket, pathStyle }, key).url

test('the default endpoint follows the region, FIPS and dual stack', () => {
  const at = (region: string, env = {}) => urlOf(resolveEndpoint('s3', region, env).url, 'data')
  assert.equal(at('eu-west-1'), 'https://data.s3.eu-west-1.amazonaws.com/a/b')
  assert.equal(at('cn-north-1'), 'https://data.s3.cn-north-1.amazonaws.com.cn/a/b')
  const both = { AWS_USE_FIPS_ENDPOINT: 'true', AWS_USE_DUALSTACK_ENDPOINT: 'true' }
  assert.equal(at('us-east-2', both), 'https://data.s3-fips.dualstack.us-east-2.amazonaws.com/a/b')
})

test('the bucket is in the path if asked for, or if it cannot be in the host name', () => {
  assert.equal(urlOf('https://s3.example:9000', 'data'), 'https://data.s3.example:9000/a/b')
  assert.equal(urlOf('https://s3.example/base/', 'data', true), 'https://s3.example/base/data/a/b')
  assert.equal(urlOf('https://s3.example', 'my.data'), 'https://s3.example/my.data/a/b')
  assert.equal(urlOf('http://127.0.0.1:9000', 'data'), 'http://127.0.0.1:9000/data/a/b')
  assert.equal(urlOf('http://[::1]:9000', 'data', false, ''), 'http://[::1]:9000/data')
})

test('keys and parameters stay text', () => {
  const { url } = s3Target(new URL('https://s3.example'), { bucket: 'data', pathStyle: false }, 'a b/?#%+(é)', {
    prefix: 'x&y=/',
  })
  assert.equal(url, 'https://data.s3.example/a%20b/%3F%23%25%2B%28%C3%A9%29?prefix=x%26y%3D%2F')
})
