admins = { "romeo@localhost" }
http_interfaces = { "127.0.0.1" }
http_ports = { @http@ }
https_ports = { }
http_external_url = "http://localhost:@http@/"
consider_bosh_secure = true
consider_websocket_secure = true
proxy65_ports = { @proxy@ }

Component "pubsub.localhost" "pubsub"
Component "upload.localhost" "http_file_share"
	http_host = "localhost"
Component "proxy.localhost" "proxy65"
	proxy65_address = "127.0.0.1"
