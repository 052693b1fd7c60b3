# rpm's commands for package.sh. The database is empty, so it knows of no dependency.
install_package() { rpm --dbpath /tmp/rpm --nodeps --includedocs --upgrade --replacepkgs dist/*.rpm; }
verify_package() { rpm --dbpath /tmp/rpm --nodeps --verify millrace; }
remove_package() { rpm --dbpath /tmp/rpm --erase millrace; }
