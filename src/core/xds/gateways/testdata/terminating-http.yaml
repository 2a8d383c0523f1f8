serverNames:
  - api.default.dc1.internal.TD
  - v1.api.default.dc1.internal.TD
  - destination.192-0-2-9.pay.default.dc1.internal.TD
  - destination.pay-example-com.pay.default.dc1.internal.TD
firstChain:
  filter_chain_match:
    server_names:
      - api.default.dc1.internal.TD
  filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        "@type": envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
        stat_prefix: upstream.api.default.default.dc1
        rds:
          route_config_name: api.default.dc1.internal.TD
          config_source:
            ads: {}
            resource_api_version: V3
        http_filters:
          - name: consul.intentions.headers:api
            config_discovery:
              config_source:
                ads: {}
                resource_api_version: V3
                initial_fetch_timeout: 0s
              type_urls:
                - envoy.extensions.filters.http.header_to_metadata.v3.Config
          - name: envoy.filters.http.jwt_authn:api
            config_discovery:
              config_source:
                ads: {}
                resource_api_version: V3
                initial_fetch_timeout: 0s
              type_urls:
                - envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
          - name: envoy.filters.http.rbac:api
            config_discovery:
              config_source:
                ads: {}
                resource_api_version: V3
                initial_fetch_timeout: 0s
              type_urls:
                - envoy.extensions.filters.http.rbac.v3.RBAC
          - name: envoy.filters.http.router
            typed_config:
              "@type": envoy.extensions.filters.http.router.v3.Router
        tracing:
          random_sampling: {}
        upgrade_configs:
          - upgrade_type: websocket
        http2_protocol_options: {}
        forward_client_cert_details: SANITIZE_SET
        set_current_client_cert_details:
          cert: true
          chain: true
          uri: true
        normalize_path: true
  transport_socket:
    name: tls
    typed_config:
      "@type": envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
      require_client_certificate: true
      common_tls_context:
        tls_certificate_sds_secret_configs:
          - name: leaf:api
            sds_config:
              ads: {}
              resource_api_version: V3
        validation_context_sds_secret_config:
          name: roots
          sds_config:
            ads: {}
            resource_api_version: V3
        alpn_protocols:
          - h2
          - http/1.1
filters:
  - consul.intentions.headers:api
  - envoy.filters.http.jwt_authn:api
  - envoy.filters.http.rbac:api
clusters:
  - name: api.default.dc1.internal.TD
    connect_timeout: 2s
    type: EDS
    eds_cluster_config:
      eds_config:
        ads: {}
        resource_api_version: V3
    common_lb_config:
      healthy_panic_threshold: {}
    lb_policy: MAGLEV
    outlier_detection: {}
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config:
          http2_protocol_options: {}
  - name: v1.api.default.dc1.internal.TD
    connect_timeout: 2s
    type: EDS
    eds_cluster_config:
      eds_config:
        ads: {}
        resource_api_version: V3
    common_lb_config:
      healthy_panic_threshold: {}
    lb_policy: MAGLEV
    outlier_detection: {}
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config:
          http2_protocol_options: {}
  - name: destination.192-0-2-9.pay.default.dc1.internal.TD
    connect_timeout: 5s
    type: STATIC
    load_assignment:
      cluster_name: destination.192-0-2-9.pay.default.dc1.internal.TD
      endpoints:
        - lb_endpoints:
            - endpoint:
                address:
                  socket_address:
                    address: 192.0.2.9
                    port_value: 443
    outlier_detection: {}
  - name: destination.pay-example-com.pay.default.dc1.internal.TD
    connect_timeout: 5s
    type: LOGICAL_DNS
    dns_lookup_family: V4_PREFERRED
    load_assignment:
      cluster_name: destination.pay-example-com.pay.default.dc1.internal.TD
      endpoints:
        - lb_endpoints:
            - endpoint:
                address:
                  socket_address:
                    address: pay.example.com
                    port_value: 443
    outlier_detection: {}
routes:
  - name: api.default.dc1.internal.TD
    virtual_hosts:
      - name: api.default.dc1.internal.TD
        domains:
          - "*"
        routes:
          - match:
              prefix: /
            route:
              cluster: api.default.dc1.internal.TD
              auto_host_rewrite: true
              timeout: 30s
              hash_policy:
                - header:
                    header_name: x-user
    validate_clusters: true
  - name: v1.api.default.dc1.internal.TD
    virtual_hosts:
      - name: v1.api.default.dc1.internal.TD
        domains:
          - "*"
        routes:
          - match:
              prefix: /
            route:
              cluster: v1.api.default.dc1.internal.TD
              auto_host_rewrite: true
              timeout: 30s
              hash_policy:
                - header:
                    header_name: x-user
    validate_clusters: true
endpoints:
  - cluster_name: api.default.dc1.internal.TD
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 192.0.2.1
                  port_value: 80
            health_status: HEALTHY
            load_balancing_weight: 1
  - cluster_name: v1.api.default.dc1.internal.TD
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 192.0.2.1
                  port_value: 80
            health_status: HEALTHY
            load_balancing_weight: 1
secrets:
  - name: roots
    validation_context:
      trusted_ca:
        inline_string: |
          ROOT
  - name: leaf:api
    tls_certificate:
      certificate_chain:
        inline_string: |
          CERTIFICATE of api
      private_key:
        inline_string: |
          KEY of api
  - name: leaf:pay
    tls_certificate:
      certificate_chain:
        inline_string: |
          CERTIFICATE of pay
      private_key:
        inline_string: |
          KEY of pay
