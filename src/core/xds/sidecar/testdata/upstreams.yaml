listeners:
  - name: public_listener:0.0.0.0:21000
  - name: direct?dc=dc2:127.0.0.1:9000
  - name: via-local?dc=dc2:127.0.0.1:9001
  - name: down?dc=dc2:127.0.0.1:9002
  - name: prepared_query:nearest:127.0.0.1:9003
  - name: db:/run/db.sock
    address:
      pipe:
        path: /run/db.sock
        mode: 432
  - name: imported?peer=other:127.0.0.1:9004
clusters:
  - name: local_app
    type: STATIC
    connect_timeout: 5s
    load_assignment:
      cluster_name: local_app
      endpoints:
        - lb_endpoints:
            - endpoint:
                address:
                  socket_address:
                    address: 127.0.0.1
                    port_value: 8080
  - name: direct.default.dc2.internal.TD
    connect_timeout: 5s
    type: EDS
    outlier_detection: {}
    tls:
      sni: direct.default.dc2.internal.TD
      accepts: spiffe://TD/ns/default/dc/dc2/svc/direct
  - name: c225dc1c~via-local.default.dc2.internal.TD
    connect_timeout: 5s
    type: EDS
    outlier_detection: {}
    tls:
      sni: via-local.default.dc2.internal.TD
      accepts: spiffe://TD/ns/default/dc/dc2/svc/via-local
  - name: dd412229~down.default.dc2.internal.TD
    connect_timeout: 5s
    type: EDS
    outlier_detection: {}
    tls:
      sni: down.default.dc2.internal.TD
      accepts: spiffe://TD/ns/default/dc/dc2/svc/down
  - name: db.default.dc1.internal.TD
    connect_timeout: 5s
    type: EDS
    outlier_detection: {}
    tls:
      sni: db.default.dc1.internal.TD
      accepts: spiffe://TD/ns/default/dc/dc1/svc/db
  - name: nearest.default.dc1.query.TD
    connect_timeout: 5s
    type: EDS
    outlier_detection: {}
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config:
          http2_protocol_options: {}
    tls:
      sni: nearest.default.dc1.query.TD
      accepts: spiffe://TD/ns/default/dc/dc1/svc/api spiffe://TD/ns/default/dc/dc2/svc/api
  - name: imported.default.other.external
    connect_timeout: 5s
    outlier_detection:
      max_ejection_percent: 99
    type: STATIC
endpoints:
  - cluster_name: direct.default.dc2.internal.TD
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 198.51.100.1
                  port_value: 21000
            health_status: HEALTHY
            load_balancing_weight: 1
  - cluster_name: c225dc1c~via-local.default.dc2.internal.TD
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 10.0.9.9
                  port_value: 21000
            health_status: HEALTHY
            load_balancing_weight: 1
  - cluster_name: dd412229~down.default.dc2.internal.TD
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 198.51.100.1
                  port_value: 21000
            health_status: UNHEALTHY
            load_balancing_weight: 1
  - cluster_name: db.default.dc1.internal.TD
    endpoints:
      - lb_endpoints: []
  - cluster_name: nearest.default.dc1.query.TD
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 10.0.1.1
                  port_value: 21000
            health_status: HEALTHY
            load_balancing_weight: 1
          - endpoint:
              address:
                socket_address:
                  address: 198.51.100.1
                  port_value: 21000
            health_status: HEALTHY
            load_balancing_weight: 1
warnings:
  - 'service "imported" of peer "other" is unreachable: the peer has sent no trust bundle'
