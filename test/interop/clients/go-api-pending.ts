/** The Go client's tests that are known to fail, by reason. A name with a slash is a subtest. */
export const PENDING: Readonly<Record<string, readonly string[]>> = {
  'without a client certificate, OpenSSL sends the alert "certificate required" instead of "bad certificate"': [
    'TestAPI_ClientTLSOptions/client_without_cert,_validation',
  ],
  'an intention without metadata has `"Meta": {}`, which Go decodes as an empty map instead of nil': [
    'TestAPI_ConnectIntentionCreateListGetUpdateDelete',
  ],
  'Go execution traces, which do not exist in Node.js': ['TestAPI_DebugTrace'],
}
