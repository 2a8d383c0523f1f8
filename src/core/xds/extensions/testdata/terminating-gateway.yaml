default:0.0.0.0:8443:
  - consul.intentions.headers:function
  - envoy.filters.http.jwt_authn:function
  - envoy.filters.http.rbac:function
  - name: envoy.filters.http.aws_lambda
    typed_config:
      "@type": envoy.extensions.filters.http.aws_lambda.v3.Config
      arn: arn:aws:lambda:eu-west-1:111111111111:function:f
      payload_passthrough: false
      invocation_mode: SYNCHRONOUS
  - envoy.filters.http.router
clusters:
  - name: function.default.dc1.internal.TD
    type: LOGICAL_DNS
    dns_lookup_family: V4_ONLY
    connect_timeout: 5s
    metadata:
      filter_metadata:
        com.amazonaws.lambda:
          egress_gateway: true
    load_assignment:
      cluster_name: function.default.dc1.internal.TD
      endpoints:
        - lb_endpoints:
            - endpoint:
                address:
                  socket_address:
                    address: lambda.eu-west-1.amazonaws.com
                    port_value: 443
    transport_socket:
      name: tls
      typed_config:
        "@type": envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
        sni: "*.amazonaws.com"
routes:
  - name: function.default.dc1.internal.TD
    virtual_hosts:
      - name: function.default.dc1.internal.TD
        domains:
          - "*"
        routes:
          - match:
              prefix: /
            route:
              cluster: function.default.dc1.internal.TD
    validate_clusters: true
