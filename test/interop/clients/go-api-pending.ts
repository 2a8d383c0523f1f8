/** The Go client's tests that are known to fail, by reason. A name with a slash is a subtest. */
export const PENDING: Readonly<Record<string, readonly string[]>> = {
  'without a client certificate, OpenSSL sends the alert "certificate required" instead of "bad certificate"': [
    'TestAPI_ClientTLSOptions/client_without_cert,_validation',
  ],
  'cluster peering': [
    'TestAPI_Peering_List/list_with_some_peers',
    'TestAPI_Peering_GenerateToken_Read_Establish_Delete/generate_token',
    'TestAPI_Peering_GenerateToken_ExternalAddresses',
    'TestAPI_Peering_ACLDeny/generate_token/with_ACL_token',
  ],
  'Go execution traces, which do not exist in Node.js': ['TestAPI_DebugTrace'],
}
