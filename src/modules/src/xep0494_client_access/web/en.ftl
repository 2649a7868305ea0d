## Settings

key-modules-client_access-enabled = Users can manage their devices
    .help = They can list and revoke them in their chat client.
